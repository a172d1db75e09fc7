// SPDX-License-Identifier: GPL-2.0-or-later
const BOUNDARY = "virtxd-vendor-data-7c1e5a90";

/** Appends to the lists of an earlier cloud-config, and leaves its other keys alone. */
const AMENDING = "Merge-Type: list(append)+dict(no_replace,recurse_list)+str()\n";

/**
 * cloud-init takes each new instance ID for a new machine, but neither renews the machine ID nor revokes
 * keys. This boothook corrects that. Only the guest knows which VM its disk was provisioned for, whatever
 * copies, reverts and interrupted boots came between. If it does not run, a copy still gets new host keys.
 */
const BOOTHOOK = String.raw`
cd /var/lib/cloud && [ -d instance ] || exit 0
: >"instance/virtxd-$vm"
same=
for one in instances/*; do
  [ -e "$one/sem/config_ssh" ] || continue
  case $one in "instances/$vm"*) same=yes ;; esac
  [ ! -e "$one/virtxd-$vm" ] || same=yes
done

id=$(echo "$vm" | tr -d -)
if [ "$same" ]; then
  echo 'ssh_deletekeys: false' >>/run/cloud-init/cloud.cfg
elif [ -s /etc/machine-id ] && ! grep -qs ' /etc/machine-id ' /proc/mounts && ! grep -q "$id" /etc/machine-id; then
  for file in /etc/machine-id /var/lib/dbus/machine-id; do [ ! -f $file ] || echo "$id" >$file; done
  systemctl try-restart --no-block systemd-journald systemd-networkd
fi

# udev has seen the channel before cloud-init installs the agent. Vendor scripts run after the packages.
mkdir -p instance/scripts/vendor
printf '#!/bin/sh\nsystemctl start --no-block qemu-guest-agent 2>/dev/null || :\n' >instance/scripts/vendor/virtxd-agent
chmod 700 instance/scripts/vendor/virtxd-agent

[ "$keys" != unmanaged ] || exit 0
if [ -e data/virtxd-keys ]; then old=$(cat data/virtxd-keys)
elif [ -e instance/sem/config_ssh ]; then old=$keys
else # the user-data of earlier versions
  old=$(sed -nE 's,^    "(ssh|ecdsa|sk)-[^ ]+ ([A-Za-z0-9+/=]+).*,\2,p' instances/*/user-data.txt)
fi
for key in $old; do
  case " $keys " in *" $key "*) continue ;; esac
  for file in /root/.ssh/authorized_keys /home/*/.ssh/authorized_keys; do
    [ ! -f "$file" ] || [ -L "$file" ] || [ -L "$(dirname "$file")" ] || sed -i "\, $key ,d; \, $key\$,d" "$file"
  done
done
# Going back to earlier settings repeats an instance ID, for which no keys would be added.
[ "$old" = "$keys" ] || rm -f instance/sem/config_ssh
echo "$keys" >data/virtxd-keys
`;

/**
 * The vendor-data of a seed. Unlike user-data, it can be added to without altering the user's file.
 * @param keys the definition's SSH keys, or undefined if the definition does not decide them at this boot
 */
export function vendorDataFor(vm: string, keys: readonly string[] | undefined, secret?: string): string {
  const bodies = keys?.flatMap((key) => /^\S+ ([A-Za-z0-9+/=]+)/.exec(key)?.[1] ?? []).join(" ");
  const hook = `#cloud-boothook\n#!/bin/sh\nvm=${vm} keys='${bodies ?? "unmanaged"}'${BOOTHOOK}`;
  return secret === undefined ? hook : multipart([mimePart(secret), mimePart(hook)]);
}

/** A user's own document together with the cloud-config for the VM's settings. */
export function mergedUserData(own: string, settings: string): string {
  return multipart([mimePart(own), AMENDING + mimePart(settings)]);
}

function multipart(parts: readonly string[]): string {
  const header = `Content-Type: multipart/mixed; boundary="${BOUNDARY}"\nMIME-Version: 1.0\n`;
  return `${[header, ...parts].join(`\n--${BOUNDARY}\n`)}\n--${BOUNDARY}--\n`;
}

/** cloud-init finds the type of a plain part by its first line. It garbles what is not ASCII or base64. */
function mimePart(text: string): string {
  if (/mime-version:/i.test(text.slice(0, 4_096))) return text; // cloud-init's own test
  const type = "Content-Type: text/plain; charset=utf-8\n";
  if (/^[\n -~]*$/.test(text)) return `${type}\n${text}`;
  return `${type}Content-Transfer-Encoding: base64\n\n${new TextEncoder().encode(text).toBase64()}`;
}
