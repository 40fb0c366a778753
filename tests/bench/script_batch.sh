#!/usr/bin/env bash
# Starts a cluster, and runs a batch with the upload script.sh from the current folder, which gets all files.
# Prints the seconds, the processor seconds and the system calls that the batch took. The last need perf, or are NaN.
#
# Usage, as process 1 of new namespaces for processes, mounts and the network:
#   script_batch.sh (closed|local) (attached|detached) PROGRAMS COMMANDS AT_ONCE
set -euo pipefail
[ $$ = 1 ] || { echo "this script only runs in namespaces of its own" >&2; exit 2; }
kind=$1 manner=$2 programs=$3 commands=$4 at_once=$5
resources='cpus:64;mem:65536;disk:65536'

# Hides all that `mesos init` would change on the machine.
hide_machine() {
  mkdir etc overlay lib log
  mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=overlay etc /etc
  rm -rf /etc/mesos*
  mount -t tmpfs -o mode=755 run /run
  # A team's user must reach the programs.
  mkdir /run/programs
  mount --bind "$programs" /run/programs
  mount --bind lib /var/lib
  mount --bind log /var/log
  ip link set lo up
  ip address add 10.0.0.1 dev lo
  export PATH=/run/programs:/usr/sbin:/usr/bin:/sbin:/bin HOME=$PWD/admin
}

retry() {
  for _ in {1..150}; do
    "$@" > attempt 2>&1 && return
    sleep 0.2
  done
  tail attempt ./*.log >&2
  return 1
}

# Runs the daemons as `mesos init` tells a supervisor to, and logs a team's member in.
start_closed() {
  local command
  mesos init --servers 10.0.0.1 > init.log
  echo "$resources" > /etc/mesos-agent/resources
  while read -r command; do
    [[ $command != *"exec /"* ]] || { sh -c "$command" >> daemons.log 2>&1 & }
  done < init.log
  retry mesos logins add ann --via=10.0.0.1
  command=$(grep -o 'mesos login .*' attempt)
  mesos teams add shop ann
  HOME=$PWD/ann
  sh -c "$command"
}

start_local() {
  mesos-local --work_dir=/var/lib/mesos --resources="$resources" > daemons.log 2>&1 &
}

# Prints the processor time of all processes in the namespace, also of those that have ended, in hundredths of a second.
ticks() {
  { cat /proc/[0-9]*/stat 2> /dev/null || true; } | awk '{ sub(/.*\) /, ""); sum += $12 + $13 + $14 + $15 } END { print sum }'
}

has_no_containers() {
  ! pgrep 'mesos-(executor|container)'
}

hide_machine
"start_$kind" > start.log
run=(mesos run --file=script.sh --at_most="$at_once")
retry timeout 30 "${run[@]}" ./script.sh
batch=("${run[@]}" --array="1-$commands" './script.sh {}')
# shellcheck disable=SC2016 # The inner shell expands them.
[ "$manner" = attached ] || batch=(sh -ec '"$@" --detach --name="all-$$"; mesos wait "all-$$"' sh "${batch[@]}")

used_before=$(ticks) started=$EPOCHREALTIME
"${batch[@]}" > output
ended=$EPOCHREALTIME
retry has_no_containers
used=$(($(ticks) - used_before))

# Counting slows the batch down, so it has its own run.
calls=NaN count=(perf stat "--field-separator=," --event=raw_syscalls:sys_enter)
if "${count[@]}" true 2> /dev/null; then
  "${count[@]}" --output=daemons.calls --pid="$(jobs -p | paste -sd,)" "${count[@]}" --output=client.calls "${batch[@]}" > output
  calls=$(awk -F, '{ sum += $1 } END { print sum }' ./*.calls)
  retry has_no_containers
fi
# The agent removes a container's record after its cgroups.
retry sh -c '! ls /var/lib/mesos/run/*.json'
awk "BEGIN { print $ended - $started, $used / 100, \"$calls\" }"
