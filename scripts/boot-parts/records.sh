# shellcheck shell=bash
# The Pi of the part start repairs Docker's damaged records, while containers run and again at boot.
# shellcheck disable=SC2154 # scripts/boot-test sets the variables.

# damage_records: overwrites the start of Docker's database of networks.
damage_records() {
  on one 'rm -rf /var/lib/docker/set-aside
    dd if=/dev/urandom of=/var/lib/docker/network/files/local-kv.db bs=4096 count=2 conv=notrunc,fsync status=none'
}

# is_repaired: waits until figlet runs in a new container, from one of the images in $images.
is_repaired() {
  until_it "$patience" "the repair" on one 'test -d /var/lib/docker/set-aside/network'
  until_it "$patience" "a container for figlet" on one 'docker ps --format "{{.Image}}" | grep figlet'
  until_it "$patience" "a response from figlet" invoke one figlet
  [ -z "$(comm -23 <(echo "$images") <(on one 'docker image ls -q' | sort -u))" ] || fail "the repair removed an image"
  until_it "$patience" "a system that has finished starting" settled one
  is_as_it_should one
}

part_records() {
  local images
  until_it "$patience" "a response from figlet" invoke one figlet
  images=$(on one 'docker image ls -q' | sort -u)
  on one 'systemctl kill --kill-whom=main --signal=STOP docker'
  damage_records
  on one 'systemctl kill --kill-whom=main --signal=KILL docker'
  is_repaired
  until_it "$patience" "a report of the repair" tells one /api/v1/activity "records"

  on one 'systemctl kill --kill-whom=main --signal=STOP docker'
  damage_records
  cut_power one
  power_on one
  comes_up one
  is_repaired
}
