#!/usr/bin/env bash
# Runs a node and its clients against Samba's domain controller, in the current directory.
# `active_directory.rs` starts this script in new network, mount and PID namespaces.
set -euo pipefail
PATH=$PATH:/usr/sbin
ip link set lo up
ip address add 127.0.0.2/8 dev lo
echo 'nameserver 127.0.0.2' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
for directory in /run /var/cache/samba /var/lib/samba /var/log/samba; do
  mount -t tmpfs none "$directory"
done
# The line above hides the file if it is a link into /run.
if [ ! -e /etc/resolv.conf ]; then
  install -D resolv.conf "$(readlink -m /etc/resolv.conf)"
fi

eventually() {
  local deadline=$((SECONDS + 120))
  until "$@" >attempt.log 2>&1; do
    if [ $SECONDS -gt $deadline ]; then
      tail -n 20 ./*.log
      return 1
    fi
    sleep 0.2
  done
}

: >empty.conf
samba-tool domain provision --configfile=empty.conf --targetdir="$PWD/dc" --realm=CORP.TEST --domain=CORP \
  --server-role=dc --dns-backend=SAMBA_INTERNAL --host-name=dc --host-ip=127.0.0.2 --adminpass=Admin-secret-1 \
  --option='interfaces=127.0.0.2/8' --option='bind interfaces only=yes' --option='server services=kdc dns' \
  --option='dns forwarder=' --option='dns update command=/bin/true' >provision.log 2>&1 || {
  cat provision.log
  exit 1
}
# This file names no KDC.
export KRB5_CONFIG=$PWD/dc/private/krb5.conf KRB5CCNAME=FILE:$PWD/tickets
directory_tool() { samba-tool "$@" --configfile=dc/etc/smb.conf >>accounts.log; }
for account in svc-kafka alice.smith; do
  directory_tool user create $account Account-secret-1
  directory_tool domain exportkeytab $account.keytab --principal=$account
done
directory_tool spn add kafka/dc.corp.test svc-kafka
samba --interactive --model=single --configfile=dc/etc/smb.conf >samba.log 2>&1 </dev/zero &
eventually kinit -kt alice.smith.keytab alice.smith

module='com.sun.security.auth.module.Krb5LoginModule required'
cat >server.properties <<END
listeners=SASL_PLAINTEXT://dc.corp.test:9092
log.dirs=data
sasl.enabled.mechanisms=GSSAPI
sasl.kerberos.service.name=kafka
listener.name.sasl_plaintext.gssapi.sasl.jaas.config=$module useKeyTab=true keyTab="svc-kafka.keytab" principal="svc-kafka@CORP.TEST";
ottla.audit.enable=true
END
"$OTTLA_BINARY" start server.properties >node.log 2>&1 &
eventually grep -q 'stop with' node.log

# Runs a tool with the options of a login module.
tool() {
  printf '%s\n' security.protocol=SASL_PLAINTEXT sasl.kerberos.service.name=kafka "sasl.jaas.config=$module $1;" >client.properties
  "$OTTLA_BINARY" "$2" --bootstrap-server dc.corp.test:9092 --command-config client.properties "${@:3}" 2>&1
}
keytab='useKeyTab=true keyTab="alice.smith.keytab" principal="alice.smith"'
cache=useTicketCache=true

echo "keytab: $(tool "$keytab" topics --create --topic orders)"
echo hello | kcat -b dc.corp.test:9092 -P -t orders -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=GSSAPI \
  -X sasl.kerberos.min.time.before.relogin=0
echo Account-secret-1 | kinit ALICE.SMITH >/dev/null
echo "cache: $(tool $cache console-consumer --topic orders --from-beginning --max-messages 1 --partition 0)"

echo Account-secret-1 | kinit -E alice.smith@corp.test >/dev/null
echo "enterprise name: $(tool $cache topics --list)"
echo Account-secret-1 | kinit -E -C alice.smith@corp.test >/dev/null
echo "canonical name: $(tool $cache topics --list --topic orders)"

sed 's/dns_lookup_kdc = true/dns_lookup_kdc = false/' "$KRB5_CONFIG" >no-dns.conf
echo "no lookup: $(KRB5_CONFIG=no-dns.conf tool "$keytab" topics --list)"
sed 's/default_realm = CORP.TEST/default_realm = NONE.CORP.TEST/' "$KRB5_CONFIG" >unknown.conf
printf '%s\n' 'addent -password -p alice@NONE.CORP.TEST -k 1 -e aes256-cts' secret 'wkt unknown.keytab' | ktutil >/dev/null
echo "no record: $(KRB5_CONFIG=unknown.conf tool 'useKeyTab=true keyTab="unknown.keytab" principal="alice"' topics --list)"

has_event() {
  tool "$keytab" console-consumer --topic _ottla-audit-log --from-beginning --partition 0 --timeout-ms 2000 >events.json || true
  grep -F "$1" events.json
}
eventually has_event '"credential_uid":"ALICE.SMITH@CORP.TEST"'
echo "warnings: $(grep -c 'do not match' node.log)"
