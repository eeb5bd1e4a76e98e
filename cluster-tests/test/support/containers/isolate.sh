# Prepares the new namespaces of a container host, so that no engine changes a file or a kernel setting of this
# computer. It runs in the host's folder. Arguments: the repository, npm's cache.
set -eu

# Mounts a writable copy of a directory. Arguments: the directory, a name for the changes, the mount point.
mount_copy() {
  mkdir -p "$2.changes" "$2.work" "$3"
  mount -t overlay -o "lowerdir=$1,upperdir=$PWD/$2.changes,workdir=$PWD/$2.work" overlay "$3"
}

mount_copy /etc etc /etc
mount_copy "$1" clone clone
for path in /run /dev/shm; do mount -t tmpfs tmpfs "$path"; done
mount_copy "$2" npm /run/npm-cache
for path in /var/lib /var/log /var/tmp /var/cache; do
  mkdir -p ".$path"
  mount --bind ".$path" "$path"
done

# Mounted again, each hierarchy of cgroups v1 shows only the host's own cgroup.
if [ -d /sys/fs/cgroup/memory ]; then
  umount --recursive /sys/fs/cgroup
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for controllers in $(cut -d : -f 2 /proc/self/cgroup); do
    mkdir "/sys/fs/cgroup/${controllers#name=}"
    mount -t cgroup -o "$(echo "$controllers" | sed 's/^name=/none,&/')" cgroup "/sys/fs/cgroup/${controllers#name=}"
  done
fi

# The kubelet changes these settings unless they have these values, and they apply to the whole computer.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp -p /run)
  echo "${setting#*=}" >"$file"
  mount --bind "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared /

# The default route leads to a bridge that has no ports.
ip link set lo up
ip link add eth0 type bridge
ip address add 10.0.0.1/24 dev eth0
ip link set eth0 up
ip route add default dev eth0
hostname machine
rm -f /etc/hosts /etc/resolv.conf
echo '127.0.0.1 localhost machine n1 n2 n3' >/etc/hosts
echo 'nameserver 127.0.0.1' >/etc/resolv.conf

# Podman's default limits may exceed those of this computer, and crun refuses a mix of cgroups v1 and v2.
# docs/start/installing.md asks for the names above and for `base_hosts_file`.
cat >/etc/containers/containers.conf <<END
[containers]
base_hosts_file = "none"
default_ulimits = ["nofile=16384:16384", "nproc=4096:4096"]
volumes = ["/run/npm-cache:/run/npm-cache"]
[network]
network_backend = "netavark"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
END

echo ready
exec cat
