// SPDX-License-Identifier: GPL-2.0-or-later
/** Calls of scoped tokens, on one host. Where a value matters, grep turns it into an exit code. */

const SMALL = "--memory 64MiB --cpu-model maximum";
const TEAM = "VIRTX_CONFIG=$PWD/team/config.toml virtx";

/** Creates a VM with an ISO by REST, as the scoped token. */
function install(): string {
  const vmdef = {
    name: "team-rest",
    cpudef: { model: "maximum", nodes: 1, sockets: 1, cores: 1, threads: 1 },
    memory: { total: 64 },
    osdisk: { path: "/vms/ds/team-rest.qcow2", man: 1, prov: 1, size: 1 },
    disks: [{ path: "/vms/ds/install.iso", device: 1, bus: 2 }],
  };
  return "curl -sk --fail-with-body --oauth2-bearer $(cat token) https://virt1:8080/vms " +
    `--json '${JSON.stringify({ vmdef })}'`;
}

const DB = "name: db\\nmemory: 64MiB\\ndisks: [{ size: 1MiB }]\\n";

/** Signs in with a new token, and leaves the shell with its profile. */
export function signIn(name: string, flags: string): string {
  return `virtx token create ${name} ${flags} > ${name}.token 2> told; export VIRTX_CONFIG=$PWD/${name}/config.toml; ` +
    `virtx login virt1 $(grep -om1 -e '--fingerprint [^ ]*' told) < ${name}.token`;
}

/** A day of a team with a scoped token, and then calls of an administrator's script. */
export const DAY_LINES: readonly string[] = `
truncate -s 1M /vms/ds/install.iso && qemu-img create -qf qcow2 /vms/ds/data.qcow2 64M && : > empty.pub
virtx token create team --role operator --vms 'team-*' --max-vms 3 --max-disk 16MiB > token 2> told
${TEAM} login virt1 $(grep -om1 -e '--fingerprint [^ ]*' told) < token
${install()}
${TEAM} vm create --name team-web ${SMALL} --disk size=1MiB --net bridge=br0,model=e1000 -o json
${TEAM} vm update team-web --cdrom /vms/ds/install.iso -q
${TEAM} vm update team-web --disk path=/vms/ds/data.qcow2 -q
${TEAM} vm create --name other ${SMALL} --disk size=1MiB -q
${TEAM} vm backup team-web -q
${TEAM} vm delete team-web --storage --yes -o json
virtx vm create --name webserver ${SMALL} --disk size=1MiB --net bridge=br0,model=e1000,mac=52:54:00:00:00:07 -q
virtx vm update webs --memory 96MiB -q
virtx vm delete webs --yes
virtx vm create --name wide ${SMALL} --disk size=1MiB --cpus 256 --dry-run -o json | grep '"cores": 256'
printf '# Z\\374rich\\nname: wide\\nmemory: 64MiB\\ncpus: 256\\ndisks: [{ size: 1MiB }]\\n' > wide.yaml; virtx vm create wide.yaml --dry-run -o json | grep '"cores": 256'
virtx vm update webserver --user me --ssh-key <(echo ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl) -q
virtx vm update webserver --ssh-key empty.pub -q
virtx vm export-ova webserver /vms/ds/web.ova -q && virtx vm delete webserver --storage --now --yes -q
virtx vm import-ova /vms/ds/web.ova --net bridge=br0 --dry-run -o json > imported
grep 52:54:00:00:00:07 imported
grep e1000 imported
${TEAM} vm create --name team-db ${SMALL} --disk size=1MiB -q
${TEAM} snapshot create team-db first -q
printf 'kind: stack\\nname: shop\\n---\\n${DB}' > shop.yaml; virtx apply shop.yaml -q
virtx vm delete db --storage --yes -q && virtx apply shop.yaml -o json | grep '"action": "create"'
printf '${DB}cpus: 2\\n' > db.yaml; virtx apply db.yaml -q
${signIn("watch", "--role viewer")} && virtx export | grep 'name: db'
${signIn("here", "--role operator --host virt1")} && virtx apply shop.yaml --prune --yes -q
virtx vm create --name keyless ${SMALL} --disk size=1MiB --ssh-key empty.pub --dry-run -q
VIRTX_TOKEN=$(cat token) VIRTX_CA_CERT=/var/lib/virtxd/pki/trusted.pem virtx whoami --server virt1 -o json
${TEAM} vm list --all-profiles -o json
virtx token update team --net bridge=br0,vlan=20 -q
${TEAM} vm update team-db --net bridge=br0 -q
virtx trash empty --all --yes -q && virtx vm delete db --storage --yes -q
virtx apply shop.yaml --restore -o json | grep '"action": "restore"'
`.trim().split("\n");
