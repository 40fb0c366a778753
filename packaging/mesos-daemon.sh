#!/bin/sh
# Starts a daemon in the background: `mesos-daemon.sh mesos-master --port=5050`.
#
# Its environment comes from etc/mesos/mesos-master-env.sh, mesos-agent-env.sh or mesos-scheduler-env.sh.
prefix=$(cd "$(dirname "$0")/.." && pwd)

case ${1:-} in
  mesos-master) names=master ;;
  mesos-agent | mesos-slave) names='agent slave' ;;
  mesos-scheduler) names=scheduler ;;
  *) echo "usage: mesos-daemon.sh (mesos-master|mesos-agent|mesos-scheduler) [FLAG...]" >&2; exit 2 ;;
esac
for name in $names; do
  file=$prefix/etc/mesos/mesos-$name-env.sh
  [ -f "$file" ] || continue
  # After a syntax error, bash would go on without the remaining settings, which may turn authentication on.
  mistake=$(LC_ALL=C sh -n "$file" 2>&1) && [ -z "$mistake" ] || { echo "$mistake" >&2; exit 1; }
  set -a
  . "$file"
  set +a
done
daemon=$prefix/sbin/$1
shift
# The log is in --log_dir. What is left are errors that end the daemon.
errors=$(mktemp)
MESOS_QUIET=true MESOS_SCHEDULER_QUIET=true nohup "$daemon" "$@" </dev/null >"$errors" 2>&1 &
sleep 1
kill -0 $! 2>/dev/null || { cat "$errors" >&2; rm "$errors"; exit 1; }
rm "$errors"
