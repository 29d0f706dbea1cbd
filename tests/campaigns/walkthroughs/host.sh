#!/bin/bash
# A host for tests, whose first process is systemd. It has sudo, Docker, and the user `tester`, who
# may use both. Its root is an overlay in memory over that of this machine, it has no route to the
# outside, and it changes the machine's files only in FOLDER.
#
#   host.sh serve FOLDER PATH...   print the ID of its first process, and end it when standard input
#                                  ends; the host can read each PATH, whatever its file system is
#
# host.py calls this script, and sets CGROUPS, TOOLS, COMPOSE and TESTER.
set -euo pipefail
umask 022

FOLDER=$2
STATE=$FOLDER/.host
ROOT=$STATE/memory/root

# Standard input also ends when the tests are killed, so the host never outlives them.
serve() {
  mkdir -p "$STATE/memory"
  mkfifo "$STATE/ready"
  # A child of the caller's cgroup, so the caller's limits still apply.
  cgroup=$(mktemp -d "$CGROUPS$(sed -n 's/^0:://p' /proc/self/cgroup)/epochgate-host-XXXXXX")
  chmod 755 "$cgroup"
  trap down EXIT
  trap 'exit 1' HUP INT TERM PIPE
  (
    echo $BASHPID > "$cgroup/cgroup.procs"
    exec unshare --mount --net --pid --ipc --uts --cgroup --fork --kill-child "$BASH" "$0" boot "$@"
  ) 3> "$STATE/ready" < /dev/null >> "$STATE/log" 2>&1 &
  read -r < "$STATE/ready"
  pgrep --parent $!
  while read -r; do :; done
}

down() {
  echo 1 > "$cgroup/cgroup.kill"
  until find "$cgroup" -depth -type d -delete 2> /dev/null; do sleep 0.1; done
}

boot() {
  [[ $$ == 1 ]]
  ip link set lo up
  mount_root "$@"
  cd "$ROOT"
  pivot_root . mnt
  umount --lazy /mnt
  hash -r
  mount --make-rshared /
  install_programs
  write_units
  echo >&3
  # The units of the machine are not in this path, so none of them starts.
  exec setpriv --bounding-set=-sys_boot,-sys_module,-sys_time,-sys_rawio \
    env -i container=test SYSTEMD_UNIT_PATH=/etc/systemd/system /lib/systemd/systemd \
    --unit=multi-user.target --log-target=console --log-color=no --show-status=no 3>&-
}

mount_root() {
  local path
  mount -t tmpfs tmpfs "$STATE/memory"
  cd "$STATE/memory"
  mkdir root upper work docker
  mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work overlay root
  for path in dev run var/log etc/systemd; do mount -t tmpfs -o mode=755 tmpfs "root/$path"; done
  mount -t tmpfs tmpfs root/tmp
  mount --bind -o X-mount.mkdir docker root/var/lib/docker

  # The settings under net belong to the network namespace. All others are the machine's.
  mount -t proc proc root/proc
  mount --bind root/proc/sys root/proc/sys
  mount --bind root/proc/sys/net root/proc/sys/net
  mount -o remount,bind,ro root/proc/sys
  mount -t sysfs -o ro sysfs root/sys
  mount -t cgroup2 -o "$(findmnt -no FS-OPTIONS "$CGROUPS")" cgroup2 root/sys/fs/cgroup

  cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} root/dev
  mount -t devpts -o X-mount.mkdir,newinstance,ptmxmode=666 devpts root/dev/pts
  ln -s pts/ptmx root/dev/ptmx
  touch root/dev/console "$STATE/systemd.log"
  mount --bind "$STATE/systemd.log" root/dev/console

  for path in "${@:2}" "$FOLDER"; do
    mount --bind -o "X-mount.mkdir,$([[ $path == "$FOLDER" ]] && echo rw || echo ro)" "$path" "root$path"
    while path=${path%/*} && [[ $path ]]; do
      [[ $(stat -c %A "root$path") == *[xt] ]] || chmod o+x "root$path"
    done
  done
}

install_programs() {
  cp -a "$TOOLS"/etc/{pam.d,sudoers} /etc
  cp -a "$TOOLS/usr/libexec/sudo" /usr/libexec
  rm -f /usr/bin/sudo
  install -m 4755 "$TOOLS/usr/bin/sudo" /usr/bin
  ln -sf "$TOOLS"/usr/bin/{docker,containerd*} "$TOOLS"/usr/sbin/{docker*,runc} /usr/local/bin
  mkdir -p /usr/local/lib/docker/cli-plugins /etc/sudoers.d
  ln -sf "$COMPOSE" /usr/local/lib/docker/cli-plugins
  hostname host
  rm -f /etc/{hosts,hostname,resolv.conf,machine-id}
  echo "127.0.0.1 localhost host" > /etc/hosts
  touch /etc/resolv.conf
  groupadd --force docker
  useradd --non-unique --uid "$TESTER" --groups docker tester
  echo "tester ALL=(ALL) NOPASSWD: ALL" > /etc/sudoers.d/tester
}

write_units() {
  local name
  mkdir -p /etc/systemd/system/service.d
  cd /etc/systemd/system
  for name in sysinit basic multi-user; do echo "[Unit]" > $name.target; done
  # There is no journal.
  printf '[Service]\nStandardOutput=append:%s\n' "$STATE/log" > service.d/log.conf
  echo {} > /run/docker.json # instead of the settings of the machine
  cat > docker.service << END
[Service]
Type=notify
Delegate=yes
ExecStart=/usr/local/bin/dockerd --log-level=warn --config-file=/run/docker.json \\
  --storage-driver=overlay2 --exec-opt=native.cgroupdriver=cgroupfs
END
}

case $1 in
  serve | boot) "$@" ;;
  *) exit 64 ;;
esac
