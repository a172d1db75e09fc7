// SPDX-License-Identifier: GPL-2.0-or-later
/** A script on one host. Where a value matters, grep turns it into an exit code. */
import { signIn } from "./day_lines.ts";

const SMALL = "--memory 64MiB --cpu-model maximum --disk size=1MiB";
const BLUE = "VIRTX_CONFIG=$PWD/blue/config.toml virtx";
const GREEN = "VIRTX_CONFIG=$PWD/green/config.toml virtx";
const REST = "curl -s --unix-socket /run/virtxd/virtxd.sock -o /dev/null -w '%{http_code}'";
const LEFT = "localhost/vms/$(virtx vm get left -o template={uuid})";
const GET = "curl -sf --unix-socket /run/virtxd/virtxd.sock";
const IMPORTED = "--cpu-model maximum --net bridge=br0";
const STATUSES = `virtx audit --vm idle --operation VmPause -o json | grep -o '"status": [0-9]\\+' | xargs`;

/** Writes a VM of VMware into a directory of its name. */
function vmware(name: string): string {
  const settings = [
    'config.version = "8"',
    'virtualHW.version = "13"',
    `displayName = "${name}"`,
    'memSize = "64"',
    'guestOS = "debian10-64"',
    'scsi0.present = "TRUE"',
    'scsi0:0.present = "TRUE"',
    'scsi0:0.fileName = "x.vmdk"',
    'ethernet0.present = "TRUE"',
    'ethernet0.networkName = "VM Network"',
    'ethernet0.virtualDev = "vmxnet3"',
  ];
  return `mkdir /vms/ds/${name} && printf '${settings.join("\\n")}\\n' > /vms/ds/${name}/x.vmx && ` +
    `qemu-img create -qf vmdk -o subformat=monolithicFlat /vms/ds/${name}/x.vmdk 1M`;
}

/**
 * What scoped tokens read, commands for several VMs and their audit entries, repeated flags, REST, and the
 * forms of other commands that session_lines.ts lacks.
 */
export const TEAM_LINES: readonly string[] = `
virtx network create lan --user blue -o json
virtx firewall create ssh --in tcp:22@10.0.0.0/8 -o json
virtx firewall create web --in tcp:80,443 --in icmp --tag role=web -o json
virtx vm create --name left ${SMALL} -q && virtx vm create --name right ${SMALL} -q
${signIn("blue", "--role operator --tag team=blue --max-vms 5 --max-disk 1GiB --private")}
${BLUE} whoami -o json
${BLUE} network list -o name | grep -x lan
${BLUE} network get lan -o json
${BLUE} vm create --name blue1 ${SMALL} --net lan,firewall=ssh --tag role=web -o json
${BLUE} firewall list -o name | xargs | grep -x 'ssh web'
${BLUE} firewall list -o json | grep 10.0.0.0/8
${BLUE} firewall get ssh -o json
${BLUE} firewall get ssh | grep tcp:22@10.0.0.0/8
${BLUE} firewall get web -o json | grep '"443"'
${BLUE} quota -o json
${BLUE} vm get left
${BLUE} vm clone blue1 blue2 -o json
${BLUE} vm update blue2 --net bridge=br0 -o json
${BLUE} storage list -o json
virtx token update blue --max-vms 6 -o json
${signIn("green", "--role operator --tag team=green")}
${GREEN} vm create --name green1 ${SMALL} --net bridge=br0,vlan=20 -o json
${GREEN} network list -o name | grep -x lan
${GREEN} firewall get web -o json
${GREEN} vm stop left --force
${GREEN} network create own
virtx vm start left nowhere -o json
virtx vm start left right -o json
virtx vm pause left right -o json
virtx vm resume left right -o json
virtx vm create --name idle ${SMALL} -q && virtx vm pause idle right -o json
virtx vm stop left right --force -o json
${STATUSES} | grep -x 'status: 422'
virtx vm update left --memory 96MiB --memory 128MiB -q && virtx vm export left | grep 128MiB
truncate -s 1M /vms/ds/one.iso /vms/ds/two.iso && virtx preset set disc ${SMALL} --cdrom /vms/ds/one.iso -o json
virtx vm create --name disc --preset disc --cdrom /vms/ds/two.iso -q
virtx vm export disc | grep -o '[a-z]*[.]iso' | xargs | grep -x two.iso
virtx vm create --name pair ${SMALL} --disk /vms/ds/one.iso,device=cdrom --disk /vms/ds/two.iso,device=cdrom -q
virtx vm update pair --cdrom none -q && virtx vm export pair | grep -o '[a-z]*[.]iso' | xargs | grep -x two.iso
${REST} --json null ${LEFT}/runstate/boot | grep 204
${REST} --json null ${LEFT}/runstate/boot | grep 422
${REST} -X DELETE --json '{"deletestorage":true}' ${LEFT} | grep 422
${REST} -X DELETE --json '{"force":2}' ${LEFT}/runstate/boot | grep 20
virtx vm delete right idle --storage --yes -o json
virtx trash restore idle -o json
${BLUE} host get virt1 -o json
${GREEN} vm backup green1 -o json
virtx vm create --name left ${SMALL}
virtx vm create --name db ${SMALL} --disk size=1MiB,name=data --net lan --autostart yes -o json
virtx vm list --name db -o name | grep -x db
virtx vm update pair --cdrom /vms/ds/one.iso -q && virtx vm export pair | grep one.iso
virtx vm create --name both ${SMALL} --cdrom /vms/ds/one.iso --disk /vms/ds/two.iso,device=cdrom -q && virtx vm export both -o json
virtx vm update both --os windows -o json
virtx vm start idle pair --no-wait -o json > begun && cat begun
virtx operation wait $(grep -oP '"operation": "\\K[^"]+' begun) -o json
virtx vm start idle -o json
virtx vm stop idle pair --timeout 1s -o json
virtx vm kill idle pair --yes -o json
virtx vm stop idle pair --force
virtx vm start idle pair -q && virtx vm kill idle pair --yes -q
virtx audit --vm pair --operation VmRunstateBoot -o json
virtx audit --vm pair
virtx operation list --vm pair -o json
virtx vm update db --disk /vms/ds/db/disk1.qcow2,size=2MiB -o json
virtx vm disks db
virtx vm backup db idle -o json
sleep 1; virtx vm backup db -q && virtx backup list db
virtx backup delete db $(ls /vms/ds/.virtxd/backups/$(virtx vm get db -o template={uuid}) | tail -1) --yes -o json
virtx backup restore db --yes -o json
virtx snapshot create db first -q && virtx snapshot create db first
virtx vm clone db twin -q && virtx vm export twin -o json
virtx snapshot job set leap --vm pair --schedule '0 0 29 2 *' --keep-last 2 -o json
virtx preset delete disc && virtx snapshot job delete leap
mkdir stack && printf 'kind: stack\\nname: shop\\n---\\n{name: www, memory: 64MiB, disks: [{size: 1MiB}]}' > stack/www.yaml && virtx apply stack -q
${vmware("free")} && virtx vm import-ova /vms/ds/free ${IMPORTED} --dry-run -o json
virtx vm import-ova /vms/ds/free ${IMPORTED} -o json
qemu-img create -qf qcow2 /vms/ds/plain.qcow2 1M && virtx image add plain /vms/ds/plain.qcow2 -q
virtx vm create --name thin --memory 64MiB --cpu-model maximum --image plain --linked -o json
virtx image delete plain --yes
virtx vm template left model -q && virtx vm create --name made --template model -o json
${GET} ${LEFT}
${GET} 'localhost/vms?name=left'
${GET} localhost/hosts
${REST} -X PUT --json '{"description":"y"}' ${LEFT}/snapshots/none | grep 404
virtx vm start made -q && virtx vm delete made --storage --yes
virtx vm delete made both --storage --yes -o json
virtx vm delete --selector name=made --force --storage --now --yes -o json
`.trim().split("\n");
