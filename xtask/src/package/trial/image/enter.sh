# shellcheck shell=sh disable=SC2154 # container.rs sets the variables.
# Runs as the first process of a container's namespaces. It sets them up, and then runs its arguments.

# This is the ID on the host, because /proc is still the host's.
read -r id _ </proc/self/stat

hostname "$host_name"
network="/proc/$network_id/ns/net"
ip link set lo up
ip link add name eth0 address "02:00:00:00:00:0$host_number" type veth peer name "veth$id" netns "$network"
ip address add "192.0.2.$host_number/24" dev eth0
ip link set eth0 up
nsenter --net="$network" ip link set "veth$id" master bridge0 up

mount --bind "$root" "$root"
for directory in /usr/lib /usr/lib64; do
  if [ -d "$directory" ]; then
    mkdir -p "$root$directory"
    mount --bind -o ro "$directory" "$root$directory"
  fi
done
mount -t proc proc "$root/proc"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
mkdir -m 1777 "$root/dev/shm"
for device in null random urandom; do
  touch "$root/dev/$device"
  mount --bind "/dev/$device" "$root/dev/$device"
done
printf %s "$volumes" | while IFS=: read -r mount_point volume; do
  mkdir -p "$root$mount_point"
  mount --bind "$volume" "$root$mount_point"
done
if [ "$is_read_only" = true ]; then
  mount -o remount,bind,ro "$root"
fi

echo "$id" >"$id_file"
exec "$@"
