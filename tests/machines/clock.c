// Shifts the wall clock of every program on a machine by the seconds in /etc/clock-offset, and follows changes at once.
//
// The kernel has no namespace for this clock. libfaketime also shifts the monotonic clock, unless each process has a
// variable, and with that variable it breaks absolute sleeps.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

// Declares `real` as the C library's function of this name.
#define REAL(name)           \
  static typeof(name) *real; \
  if (!real) real = dlsym(RTLD_NEXT, #name)

// A later deadline is one of the wall clock, since no machine has run for thirty years.
#define MAX_MONOTONIC_SECONDS 1000000000

static const int64_t no_offset = 0;
static const volatile int64_t *offset = &no_offset;

__attribute__((constructor)) static void map_offset(void) {
  int file = open("/etc/clock-offset", O_RDONLY | O_CLOEXEC);
  if (file < 0) return;
  void *mapped = mmap(NULL, sizeof *offset, PROT_READ, MAP_SHARED, file, 0);
  if (mapped != MAP_FAILED) offset = mapped;
  close(file);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  REAL(clock_gettime);
  int result = real(clock, now);
  if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += *offset;
  return result;
}

int gettimeofday(struct timeval *now, void *zone) {
  REAL(gettimeofday);
  int result = real(now, zone);
  if (result == 0) now->tv_sec += *offset;
  return result;
}

time_t time(time_t *result) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (result) *result = now.tv_sec;
  return now.tv_sec;
}

// Converts a deadline to the kernel's time. systemd uses the largest value for "never".
static struct timespec unshifted(struct timespec deadline) {
  if (deadline.tv_sec > MAX_MONOTONIC_SECONDS && deadline.tv_sec < INT64_MAX / 2) deadline.tv_sec -= *offset;
  return deadline;
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *until, struct timespec *left) {
  REAL(clock_nanosleep);
  struct timespec deadline = flags & TIMER_ABSTIME ? unshifted(*until) : *until;
  return real(clock, flags, &deadline, left);
}

int timerfd_settime(int timer, int flags, const struct itimerspec *wanted, struct itimerspec *former) {
  REAL(timerfd_settime);
  struct itimerspec setting = *wanted;
  if (flags & TFD_TIMER_ABSTIME) setting.it_value = unshifted(setting.it_value);
  return real(timer, flags, &setting, former);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *until) {
  REAL(pthread_cond_timedwait);
  struct timespec deadline = unshifted(*until);
  return real(condition, mutex, &deadline);
}

int sem_timedwait(sem_t *semaphore, const struct timespec *until) {
  REAL(sem_timedwait);
  struct timespec deadline = unshifted(*until);
  return real(semaphore, &deadline);
}
