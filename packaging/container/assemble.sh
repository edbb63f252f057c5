#!/usr/bin/env bash
# Fills the build context DIR with all that the Dockerfile copies, except the binary and its notices. `cargo xtask package` runs it.
set -euo pipefail
umask 022
here=$(dirname "$(readlink -f "$0")")
top=$here/../..
context=${1:?usage: assemble.sh DIR}

# No name may be that of a dohle command: the entry point prefers programs.
applets='awk base64 basename cat chgrp chmod chown cmp cp cut date df diff dirname du echo env expr false find grep gunzip gzip head hostname
    id ip kill less ln ls mkdir mkfifo mktemp mv netstat nslookup pidof printf ps pwd readlink realpath rm rmdir route sed seq sha256sum sleep
    sort stat tail tar tee test timeout top touch tr true uname uniq vi wc wget which whoami xargs'

for program in /bin/bash-static /bin/busybox; do
    if [ ! -x $program ] || [[ $(readelf --program-headers $program) == *INTERP* ]]; then
        echo "The container image needs a static $program: apt install bash-static busybox-static" >&2
        exit 1
    fi
done

mkdir -p "$context"
cd "$context"
rm -rf root state confluent
mkdir -p root/{usr/{bin,sbin,local/bin},etc/kafka/{docker,secrets},mnt/shared/config,opt/kafka/bin,opt/bitnami/{,scripts/}kafka} confluent
# Where Kafka's images let their user write. A new volume takes the mode of the directory that it is mounted on.
install -d -m 1777 state/{dohle,kafka{,/data},zookeeper} root/tmp{,/kafka-logs,/kraft-{combined,broker,controller}-logs} \
    root/{bitnami{,/kafka{,/data}},kafka{,/data},opt/kafka{,/config},opt/bitnami/kafka{,/data},etc/kafka,var/log/kafka,home/appuser}
ln -s usr/bin root/bin

install /bin/bash-static root/usr/bin/bash
install /bin/busybox root/usr/bin/busybox
ln -s bash root/usr/bin/sh
for applet in $applets; do ln -s busybox "root/usr/bin/$applet"; done
for package in bash-static busybox-static; do
    install -D -m 644 /usr/share/doc/$package/copyright root/usr/share/doc/$package/copyright
    dpkg-query --show --showformat 'Source: ${source:Package} ${source:Version}\n' $package >root/usr/share/doc/$package/source
done
install -D -m 644 -t root/usr/share/common-licenses /usr/share/common-licenses/GPL-{2,3}

printf '%s\n' root:x:0:0::/:/bin/sh appuser:x:1000:1000::/var/lib/dohle:/bin/sh dohle:x:9092:9092::/var/lib/dohle:/bin/sh >root/etc/passwd
printf '%s\n' root:x:0: appuser:x:1000: dohle:x:9092: >root/etc/group
printf '%s\n' 'passwd: files' 'group: files' 'hosts: files dns' >root/etc/nsswitch.conf

install -t root/opt/kafka/bin "$top"/bin/*.sh "$top"/bin/kafka-*-console-{consumer,producer}
install -m 644 -t root/opt/kafka/config "$top"/config/*.properties
install -t root/usr/bin "$here"/scripts/{cub,dohle-entrypoint,dohle-healthcheck,nc}
install -t root/etc/kafka/docker "$here"/scripts/{run,start}
install -t confluent "$here"/confluent/*
touch confluent/bash-config

# The names that the images of Confluent, Bitnami, Debezium and wurstmeister have for their tools and start scripts.
for tool in root/opt/kafka/bin/{kafka,zookeeper}-*; do ln -s "${tool#root}" "root/usr/bin/$(basename "$tool" .sh)"; done
ln -s cub root/usr/bin/ub
for name in opt/bitnami/kafka/bin kafka/bin; do ln -s /opt/kafka/bin root/$name; done
for name in {opt/bitnami/scripts/kafka/,}run.sh usr/bin/start-kafka.sh; do ln -s /etc/kafka/docker/run "root/$name"; done
for name in {opt/bitnami/scripts/kafka/,,docker-,__cacert_}entrypoint.sh; do ln -s /usr/bin/dohle-entrypoint "root/$name"; done
printf '%s\n' '#!/bin/sh' '# run.sh does the setup.' >root/opt/bitnami/scripts/kafka/setup.sh
chmod 755 root/opt/bitnami/scripts/kafka/setup.sh

install -m 644 "$here/Dockerfile" Dockerfile
