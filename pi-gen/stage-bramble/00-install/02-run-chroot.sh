#!/bin/bash -e
# What the appliance makes at each start lies in /run.
while read -r path target; do
	ln -sfn "${target}" "/${path}"
done <<'LINKS'
etc/hosts /run/bramble/hosts
etc/localtime /run/bramble/localtime
LINKS

# avahi-daemon would answer for the same names as we do. The first start switches on whatever is there, ssh.socket too.
for unit in apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service \
	systemd-networkd-wait-online.service ssh.socket sshd-keygen.service wpa_supplicant.service NetworkManager.service NetworkManager-wait-online.service \
	avahi-daemon.service avahi-daemon.socket userconfig.service mosquitto.service; do
	ln -sfn /dev/null "/etc/systemd/system/${unit}"
done

# This service would write bootloader updates to the first partition, which is read-only.
ln -sfn /dev/null /etc/systemd/system/rpi-eeprom-update.service

# As an access point, the standard Wi-Fi firmware accepts about 8 devices and the minimal one about 19.
if minimal=$(update-alternatives --list cyfmac43455-sdio.bin | grep -e -minimal.bin); then
	update-alternatives --set cyfmac43455-sdio.bin "${minimal}"
else
	echo "Warning: the minimal Wi-Fi firmware is not installed, so an access point will accept only about 8 devices." >&2
fi

# Raspberry Pi OS has one partition for everything; its own first start lets it grow.
systemctl enable bramble-firstboot.service bramble-hostname.path bramble-status.service bramble.service docker.service ssh.service \
	systemd-networkd.service systemd-resolved.service systemd-timesyncd.service bramble-system.path bramble-trial.service

for user in $(awk -F: '$3 >= 1000 && $3 < 60000 {print $1}' /etc/passwd); do
	passwd --lock "${user}" >/dev/null
done
passwd --lock root >/dev/null

rm -f /etc/ssh/ssh_host_*
: >/etc/machine-id
