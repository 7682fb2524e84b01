#!/bin/sh
# Prints what a container sees, as lines of the form FACT: VALUE.
echo "user: $(id)"
echo "hostname: $(hostname)"
echo "domain: $(cat /proc/sys/kernel/domainname)"
echo "command: $(tr '\0\n' '  ' </proc/1/cmdline)"
echo "folder: $(pwd)"
echo "terminal: $(readlink /proc/1/fd/1 | sed 's/:.*//')"
echo "oom score: $(cat /proc/1/oom_score_adj)"
echo "backlog: $(cat /proc/sys/net/core/somaxconn)"
echo "interfaces: $(cd /sys/class/net && echo *)"
echo "search: $(grep search /etc/resolv.conf)"
grep -E '^(Uid|Gid|Groups|Umask|Cap...|NoNewPrivs|Seccomp):' /proc/1/status
sed -nE 's/^Max (([a-z]+ )+) +/limit \1: /p' /proc/1/limits | sed 's/ :/:/' | tr -s ' '
env | sed -n '/^HOSTNAME=/!s/^\([^=]*\)=/variable \1: /p'
# The file systems behind other mounts are the node's business.
awk '$2 ~ /^\/(m\/|run\/)/ { print "mount " $2 ": " substr($4, 1, 2) }
  $2 == "/" { print "root: " substr($4, 1, 2) }
  $2 == "/dev/shm" || $2 ~ /^\/m\/memory/ { print "options " $2 ": " $3, $4 }' /proc/mounts
find /m /run -mindepth 1 2>/dev/null | while read -r path; do
  stat -c 'owner %n: %u:%g' "$path"
  stat -c 'mode %n: %A' "$path"
  [ ! -f "$path" ] || echo "content $path: $(tr '\n' ' ' <"$path")"
done
for name in ${PEERS-}; do
  echo "peer $name: $(socat -u "TCP:$name:7" - 2>/dev/null)"
done
