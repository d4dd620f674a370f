#!/usr/bin/env bash
# Makes new namespaces look like the machine n$1 of cluster.md, with its files in the directory $2. `apt` and
# `systemctl` are imitated, with the program $3 and the files of conf/. Prints its process id, and waits.
set -euo pipefail
root=$(dirname "$0")/..

cp -a /etc "$2/etc"
mkdir -p "$2"/{lib,run/bin,run/package,share}
cp -r "$root"/conf/{quorate.toml,attend.env,*.service} "$root/yang/standard" "$2/run/package"
touch "$2/run/bin/quorate"
mount --bind "$3" "$2/run/bin/quorate"
rm -rf "$2"/etc/{hosts,quorate}
printf '192.0.2.%s n%s\n' 1 1 2 2 3 3 >"$2/etc/hosts"
hostname "n$1"
ip address add "192.0.2.$1/24" dev eth0

cat >"$2/run/bin/apt" <<'SCRIPT'
#!/bin/sh -e
mkdir -p /etc/quorate /usr/share/quorate /run/quorate
cp /run/package/quorate.toml /run/package/attend.env /etc/quorate
cp -r /run/package/standard /usr/share/quorate/yang
systemctl start quorate
SCRIPT

cat >"$2/run/bin/systemctl" <<'SCRIPT'
#!/bin/bash -e
unit=${!#}
of_unit() { sed -n "s|^$1=-\?\(/usr/bin/\)\?||p" "/run/package/$unit.service"; }
while [[ -e /run/$unit.pid ]] && kill "$(<"/run/$unit.pid")" 2>/dev/null; do sleep 1; done
set -a
[[ ! -e $(of_unit EnvironmentFile) ]] || . "$(of_unit EnvironmentFile)"
$(of_unit ExecStart) >>"/run/$unit.log" 2>&1 &
echo $! >"/run/$unit.pid"
until [[ $unit != quorate || $(quorate cluster status 2>&1) =~ This\ node|cluster\ init ]]; do
    kill -0 $!
    sleep 0.1
done
SCRIPT
chmod +x "$2"/run/bin/{apt,systemctl}

mount --bind "$2/etc" /etc
mount --bind "$2/share" /usr/share
mount --bind "$2/lib" /var/lib
mount --rbind "$2/run" /run
# /proc is still that of the real machine.
read -r id _ </proc/self/stat
echo "$id"
sleep infinity &
wait
