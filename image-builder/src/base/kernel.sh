#!/bin/sh
# Packs a kernel into the tar file $OUT. $1 is a root into which the kernel, its headers, its source and a compiler were
# extracted but not installed, so only the compiler has to run under emulation.
#
# The archive holds the modules, and the kernel and device trees in usr/lib/kernels/$NAME.
set -eu
root=$1
version=$(ls "$root/usr/lib/modules")
modules=$root/usr/lib/modules/$version
out=$root/out
boot=$out/usr/lib/kernels/$NAME

# Debian omits the driver that detects a weak power supply, and cannot request a trial boot.
mkdir "$root/build"
cd "$root/build"
tar --extract --file "$root"/usr/src/linux-source-*.tar.xz --strip-components 3 --wildcards --occurrence \
  '*/drivers/hwmon/raspberrypi-hwmon.c'
printf '%s' "$TRYBOOT_SOURCE" >tryboot.c
echo 'obj-m := raspberrypi-hwmon.o tryboot.o' >Makefile
ln -sf mawk "$root/usr/bin/awk"
chroot "$root" make -C "/usr/lib/modules/$version/build" M=/build CONFIG_DEBUG_INFO_BTF_MODULES= modules
chroot "$root" strip --strip-debug /build/raspberrypi-hwmon.ko /build/tryboot.ko
install -D -m 644 -t "$modules/updates" raspberrypi-hwmon.ko tryboot.ko

# Two thirds of the modules drive hardware that cannot be connected to a Pi, or that needs firmware which the card lacks.
unused='^kernel/(sound/(pci|hda|soc|firewire)|fs/(bcachefs|ceph|gfs2|nfsd?|ocfs2|smb|xfs)'
unused=$unused'|drivers/(ata|clk|crypto|firewire|gpu|infiniband|md|mtd|phy|scsi/[^/]+|staging|target)'
unused=$unused'|drivers/media/(dvb[^/]*|firewire|pci|platform|radio|tuners|usb)|drivers/net/(dsa|ethernet|wan|wireless|wwan))/'
exceptions='/(bcm|broadcom/(genet|brcm80211)|cadence|gspca|raspberrypi|uvc|v3d|vc04_services|vc4|virtio|virtual)/|rp1|r8169|enc28j60'
depmod --basedir "$root/usr" "$version"
mkdir -p "$out/usr/lib/modules/$version" "$boot"
cd "$modules"
# modprobe also lists soft dependencies. Without the HDMI codec, for example, vc4 takes over the screen and then leaves it black.
awk -F : -v unused="$unused" -v exceptions="$exceptions" '$1 !~ unused || $1 ~ exceptions { print $1 }' modules.dep |
  sed 's|.*/||; s|\.ko.*||' | xargs modprobe --dirname "$root/usr" --set-version "$version" --config /dev/null --show-depends --all |
  awk -v folder="$modules/" '$1 == "insmod" { print substr($2, length(folder) + 1) }' | sort -u |
  xargs cp --parents --target-directory "$out/usr/lib/modules/$version" modules.builtin modules.builtin.modinfo modules.order
depmod --basedir "$out/usr" "$version"

# Newer packages keep the kernel beside its modules.
if [ -e vmlinuz ]; then cp vmlinuz "$boot/vmlinuz"; else cp "$root/boot/vmlinuz-$version" "$boot/vmlinuz"; fi
find "$root/usr/lib/linux-image-$version/" -name 'bcm2*-rpi-*.dtb' -exec cp --target-directory "$boot" {} +
echo "$version" >"$boot/version"

# For the bill of materials.
copyright=$root/usr/share/doc/linux-image-$version/copyright
install -D -m 644 "$copyright" "$out/usr/share/doc/linux-image-$version/copyright"
{
  echo "Status: install ok installed"
  APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-cache show --no-all-versions "linux-image-$version" | grep -E '^(Package|Version):'
} >"$boot/status"

tar --create --file "$OUT" --directory "$out" --sort=name --owner=0 --group=0 --mode=u=rwX,go=rX --mtime="@$SOURCE_DATE_EPOCH" usr
