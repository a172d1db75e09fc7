// SPDX-License-Identifier: GPL-2.0-or-later
/** The shell lines that are recorded of a release, on the first of two hosts. Add lines for new commands. */
import { PREVIOUS_VERSION } from "../../../lib/model/cluster/previous_release.ts";
import { ADA, ENROL, logIn, passcode, PASSWORD, recoveryCode } from "./account_lines.ts";

export const SMALL = "--memory 64MiB --cpu-model maximum";
const CURL = "curl -s --unix-socket /run/virtxd/virtxd.sock";
const LAST_OPERATION = "$(virtx operation list --limit 1 -o name)";

/** Creates a VM named "api" by REST. Prints its UUID, or the problem. */
function post(disk: string): string {
  const vmdef = {
    name: "api",
    cpudef: { model: "maximum", nodes: 1, sockets: 1, cores: 1, threads: 1 },
    memory: { total: 64 },
    osdisk: { path: `/vms/ds/${disk}.qcow2`, man: 1, prov: 1, size: 1 },
  };
  return `${CURL} --fail-with-body localhost/vms --json '${JSON.stringify({ vmdef })}'`;
}

/** Writes a VM of Proxmox named "mail", with the pattern 12 on its disk, and plan.yaml to import it. */
export const PROXMOX_FILES = [
  "mkdir /vms/ds/pve",
  "head -c 1M /dev/zero | tr '\\0' '\\14' > /vms/ds/pve/vm-100-disk-0.raw",
  "printf 'name: mail\\nmemory: 64\\nvirtio0: local:100/vm-100-disk-0.raw\\n' > /vms/ds/pve/100.conf",
  "echo '{source: /vms/ds/pve, vms: [{name: mail, id: 100.conf, host: virt1, cpu_model: maximum, start: false, live: false}]}' > plan.yaml",
].join(" && ");

/** Ada's second authenticator key. */
const NEW_SEED = "RECORDED".repeat(4);

/**
 * No vSphere, S3, NFS or mail server listens, and no guest has an address, so those calls only have exit
 * codes. Problems and bottlenecks depend on the machine and its load, so grep picks what does not. Commands
 * that need a second cluster are in site_lines.ts.
 */
export const SESSION_LINES: readonly string[] = `
virtx version -o json
virtx host list -o json
virtx host list
virtx host list -o wide
virtx vm create --name web1 --host virt1 ${SMALL} --disk size=1MiB --disk size=2MiB --net bridge=br0 --custom team=blue -o json
virtx vm create --name web2 ${SMALL} --disk size=1MiB --dry-run -o json
virtx vm export web1 --format json
virtx vm update web1 --memory 96MiB -o json
virtx vm start web1 -o json
virtx vm wait web1 --for running -o json
virtx vm list -o json
virtx vm list -o wide
virtx vm get web1 -o json
virtx vm get web1 --runstate -o wide
virtx host get virt1 -o json
virtx host top --once --interval 1s -o json
virtx vm update web1 --custom team=red
virtx vm delete web1 --yes
virtx vm pause web1 -o json
virtx vm resume web1 -o json
virtx vm wait web1 --for paused --timeout 1s
virtx vm stop web --force --force
virtx vm kill web1 --yes -o json
virtx vm migrate web1 --dry-run -o json || test $? = 1
virtx vm migrate web1 --host virt2 -o json
virtx vm log web1 -o json
virtx vm log web1
virtx operation list -o json
virtx operation list
virtx operation get ${LAST_OPERATION} -o json
virtx operation wait ${LAST_OPERATION} -o json
virtx cluster status -o json
virtx cluster verify -o json
virtx config set lab virt1 && virtx config show -o json > shown && virtx config remove lab
cat shown
virtx vm get nothing
virtx vm list --no-such-flag
virtx vm list --server unix:/run/virtxd/none.sock
virtx vm list --profile nothing
virtxd --check-config --log-level loud
VIRTXD_LOG_LEVEL=loud virtxd --check-config
${post("api")}
${post("api")}
${post("other")}
virtx vm create --name api ${SMALL} --disk path=/vms/ds/third.qcow2,size=1MiB -o json
virtx vm delete web1 --storage --yes -o json
virtx vm create --name db1 --host virt1 ${SMALL} --disk size=1MiB --net bridge=br0 -o json
virtx snapshot create db1 first --description text -o json
virtx snapshot list db1 -o json
virtx snapshot list db1
virtx snapshot revert db1 first --yes -o json
virtx snapshot delete db1 first --yes -o json
virtx vm backup db1 -o json
virtx backup list -o json
virtx backup list
virtx backup restore db1 --name restored --host virt1 -o json
virtx vm clone db1 copy -o json
virtx vm move-disk copy disk0.qcow2 /vms/ds/moved.qcow2 -o json
virtx vm sparsify copy -o json
virtx vm export-ova copy /vms/ds/copy.ova -o json
virtx vm import-ova /vms/ds/copy.ova --name imported --host virt1 --net bridge=br0 -o json
virtx vm template copy base -o json
virtx vm create --name linked --image base --host virt1 ${SMALL} -o json
virtx image list -o json
virtx image list
virtx image dependents base -o json
virtx vm disks -o json
virtx vm modernize db1 --dry-run -o json
virtx trash list -o json
virtx trash list
virtx trash restore web1 -o json
virtx trash empty --all --yes -o json
virtx preset set small --memory 64MiB
virtx preset list -o json
virtx token create ci --role operator --custom team=blue --max-vms 3 -o json
virtx token list -o json
virtx token list
virtx token revoke ci -o json
echo twelve-letters | virtx secret set san --portal 127.0.0.1 --user virtx -o json
virtx secret list -o json
virtx host invite -o json
virtx host set virt1 --tags ssd --failure-domain rack1 -o json
mkdir -p /srv/media && virtx host mapping set virt1 media directory /srv/media -o json
virtx host mapping list -o json
virtx host fence list -o json
virtx host fence test virt2 -o json
virtx oidc show -o json
virtx storage list -o json
virtx storage list
virtx storage get /vms -o json
virtx vm start db1 --no-wait -q | xargs virtx operation wait -o json
virtx ha enable db1 --accept-no-watchdog --priority 10 -o json
virtx ha freeze --for 30m --reason test -o json
virtx ha status -o json
virtx lease list -o json
virtx ha thaw -o json
virtx vm inventory
virtx vm top --once -o json
virtx placement explain db1 -o json
virtx plan --lose virt2 -o json
virtx cluster rebalance -o json
virtx storage check -o json
virtx host drain virt1 --dry-run -o json
virtx audit --vm db1 -o json
virtx simulate --example > faults.yaml && virtx simulate faults.yaml -o json
${CURL} localhost/metrics
virtx ha disable db1 -o json
virtx vm reset db1 --yes -o json
virtx vm migrate db1 --host virt2 -o json
virtx vm get db1 --migration -o json
virtx vm stop db1 --force --force -o json
virtx backup delete db1 --all --yes -o json
virtx vm delete --selector state=poweroff --storage --now --yes -o json
virtx network create lan --no-nat -o json
virtx firewall create web --in tcp:80 -o json
virtx firewall update web --out any --tag team=blue -o json
virtx vm create --name app --host virt1 ${SMALL} --disk size=1MiB --net network=lan --custom team=blue -o json
virtx network list -o json
virtx network list
virtx network get lan -o json
virtx firewall list -o json
virtx firewall get web -o json
virtx backup job uncovered -o json
virtx vm backup app -q && virtx backup verify app -o json
echo twelve-letters > password && mkdir /vms/far && virtx backup target add far /vms/far --password-file password -o json
virtx backup target upload far app -o json
virtx backup target backups far -o json
virtx backup target check far -o json
virtx backup job set night --selector custom.team=red --schedule 2:30 --target far -o json
virtx backup target list -o json
virtx backup job list -o json
virtx backup job list
virtx storage offer '/vms/ds/*.iso' -o json
virtx notify add ops smtp://127.0.0.1:9 --to ops@example.org --only ha_restart -o json
virtx notify list -o json
virtx notify delete ops -o json
virtx export files -o json
virtx apply files -o json
virtx backup job delete night -o json
virtx apply files --dry-run -o json
virtx apply files -o json
virtx vm delete app --storage --now --yes -o json
virtx firewall delete web -o json
virtx network delete lan -o json
virtx network create nat -o json
virtx vm create --name shop --host virt1 ${SMALL} --disk size=1MiB,name=system --net nat --custom team=green -o json
virtx network forward create nat tcp:20443 shop -o json
virtx network forward update tcp-20443 shop:443 -o json
virtx network forward list -o json
virtx network forward list
virtx network forward get tcp-20443 -o json
virtx firewall address-set create office 192.0.2.1 -o json
virtx firewall address-set update office --address 192.0.2.2 -o json
virtx firewall address-set list -o json
virtx firewall address-set get office -o json
virtx firewall explain 192.0.2.1 shop tcp:443 -o json
virtx firewall log shop -o json
virtx firewall address-set delete office -o json
virtx network forward delete tcp-20443 -o json
virtx snapshot create shop first -o json
virtx snapshot update shop first --description tested -o json
virtx snapshot get shop first -o json
virtx snapshot job create daily --selector custom.team=red --schedule 2:30 --keep-daily 3 -o json
virtx snapshot job update daily --keep-daily 4 -o json
virtx snapshot job list -o json
virtx snapshot job list
virtx snapshot job get daily -o json
virtx snapshot job run daily -o json
virtx snapshot job delete daily -o json
virtx token create green --role operator --tag team=green --private --max-disk 1GiB -o json
virtx token update green --max-vms 5 -o json
virtx token get green -o json
virtx quota --of-token green -o json
virtx vm backup shop -q && virtx backup get shop $(ls /vms/ds/.virtxd/backups/$(virtx vm get shop -o template={uuid})) -o json
virtx backup job create weekly --selector custom.team=red --schedule 2:30 -o json
virtx backup job update weekly --keep-daily 4 -o json
virtx backup job get weekly -o json
virtx backup target get far -o json
virtx backup target adopt far --yes -o json
virtx vm history shop -o json
virtx host history virt1 -o json
virtx storage history /vms -o json
virtx cluster history -o json
virtx vm exec shop -- true
virtx vm cp shop:/etc/hosts .
virtx vm delete shop --storage --yes -q && virtx trash get $(virtx trash list -o name | head -1) -o json
truncate -s 1M /vms/ds/orphan.raw && touch -d yesterday /vms/ds/orphan.raw
virtx storage files /vms --kind orphan -o json
virtx storage files /vms --kind orphan
virtx storage trash /vms/ds/orphan.raw --yes -o json
truncate -s 1M /vms/ds/plain.raw && virtx image add plain /vms/ds/plain.raw -o json
virtx launch plain first ${SMALL} --net bridge=br0 --user none --ssh-key none --ssh-timeout none -o json
virtx vm kill first --yes -q && virtx network adopt first -o json
virtx image get base -o json
virtx preset update small --memory 96MiB -o json
virtx preset get small -o json
virtx secret get san -o json
virtx host mapping get virt1 media -o json
virtx host fence get virt2 -o json
virtx oidc group list -o json
virtx notify add chat https://127.0.0.1:9/hook --format ntfy --only ha_restart -o json
virtx notify update chat --severity critical -o json
virtx notify get chat -o json
virtx config create lab virt1 -o json
virtx config update lab virt2 -o json > shown && virtx config delete lab -q && cat shown
virtx provider install -o json
virtx remote invite spare --address 127.0.0.1:9 -o json
virtx remote update spare --quota 1GiB -o json
virtx remote delete spare -o json
virtx vm create --name wiki --host virt1 ${SMALL} --disk size=1MiB --disk size=1MiB,name=data,keep=yes --user-data user-data.yaml -o json
virtx vm create --name blog --host virt1 ${SMALL} --disk size=1MiB -q
virtx vm tag wiki blog --set env=prod --remove trial -o json
virtx snapshot create --selector env=prod both -o json
virtx snapshot revert blog both --definition --yes -o json
virtx vm secure-boot list blog -o json
virtx vm secure-boot list blog
virtx vm secure-boot enroll blog --yes -o json
virtx backup job create named --vm blog --compress --full-every 7 --schedule 2:30 -o json
virtx backup job run named --wait -o json
virtx backup restore blog --live --name instant --host virt1 -o json
virtx vm qemu-log instant --lines 5 -o json
virtx vm delete wiki --storage --yes -o json
virtx storage kept -o json
virtx storage kept
virtx audit --name wiki --details -o json
virtx host log virt1 --lines 5 -o json
virtx host set virt1 --memory-reserve 64MiB --memory-overcommit 1.5 -o json
virtx token update green --net nat --file-restore yes -o json
${PROXMOX_FILES}
virtx import plan /vms/ds/pve -o json
virtx import run plan.yaml --dry-run -o json
virtx import run plan.yaml --yes -o json
virtx import list -o json
virtx import list
virtx import undo mail --yes
virtx vm delete mail --storage --now --yes -q && virtx import undo mail --yes -o json
virtx import login https://127.0.0.1:9 --user mover --file password
virtx import logout https://127.0.0.1:9
virtx support-bundle support.tar.gz --host virt1 -o json
mkdir -p /var/lib/libvirt/images && virtx storage adopt /var/lib/libvirt/images --host virt1 --yes -o json
virtx vm create --name crm --host virt1 ${SMALL} --cpus cores=1,threads=2 --disk size=1MiB --disk size=1MiB,name=swap,skip-backup=yes --net bridge=br0 --fs-freeze no --tag app=sales -o json
virtx vm create --name erp --host virt1 ${SMALL} --machine pc --disk size=1MiB,bus=ide --tag app=sales -q
virtx vm update --selector app=sales --description invoices -o json
virtx vm wait crm erp --for poweroff -o json
virtx vm export crm --format json
virtx vm list --tag app --name 'c*' --sort -memory -o json
virtx vm list --tag app=sales -o csv | grep '^uuid,name,state,'
virtx search invoices -o json
virtx search invoices
virtx snapshot create crm erp release -q && virtx snapshot update --all release --description tested -o json
virtx snapshot list --name release -o json
virtx snapshot list
virtx snapshot revert crm erp release --yes -o json
virtx snapshot delete --selector app=sales release --dry-run -o json
virtx snapshot delete --all release --yes -o json
virtx vm backup crm erp -q && virtx vm backup crm -o json
virtx backup protect crm --note audit -o json
virtx backup update crm $(virtx backup list crm -o name | tail -1) --description clean -o json
virtx backup list --selector app=sales -o json
virtx backup verify crm erp -o json
virtx backup delete crm --all --yes
virtx backup unprotect crm -o json
virtx backup target set far --lock 30d
virtx backup target backups far --as-of 2025-01-01T00:00
virtx backup restore crm --name examined --host virt1 --isolated -o json
virtx vm start crm -q && virtx vm isolate crm -o json
${CURL} localhost/vms/$(virtx vm get crm -o template={uuid})/isolation
virtx problem list -o 'template={code} {title}' | grep '^vm_isolated .'
virtx vm diagnose erp -o json
virtx vm diagnose crm -o template={limits.vcpus} | grep -x 2
virtx vm ip crm
virtx vm reconnect crm examined -o json
virtx host cordon virt2 --reason retired -o json
virtx host get virt2 -o template={cordon.reason} | grep -x retired
virtx vm migrate erp --host virt2
virtx host uncordon virt2 -o json
virtx host drain virt1 --copy-disks --dry-run -o json
virtx team create sales --private --net bridge=br0 --max-vms 5 -o json
virtx team update sales --max-vms 1 -o json
virtx team set spare --max-disk 1GiB -o json
virtx vm hand-over erp --team sales --dry-run -o json
virtx vm hand-over erp --team sales --yes -o json
virtx token create pipeline --role operator --team sales -o json
virtx user invite ada --role operator --team spare -o json
virtx user update ada --team sales -o json
virtx user reset ada -o json
virtx user reset ada &> ada.invited && ${ENROL}
${logIn(passcode(1))} -o json
${ADA} whoami -o json
${ADA} vm create --name second ${SMALL} --disk size=1MiB
${ADA} session list -o json
${ADA} session list
${ADA} session end all -o json
${
  logIn(
    recoveryCode(1),
  )
} -q && printf '${PASSWORD}\\nanother-password\\n' | ${ADA} user password --passcode ${
  recoveryCode(2)
} -o json
virtx user list -o json
virtx user list
virtx user get ada -o json
virtx team list -o json
virtx team list
virtx team get sales -o json
virtx quota --of-team sales -o json
virtx user policy --second-factor yes -o json
virtx report -o json
virtx report --html report.html && grep -q crm report.html
virtx user delete ada -o json
virtx team delete sales
virtx team delete spare -o json
virtx vm create --name hr --host virt1 ${SMALL} --disk size=1MiB --net bridge=br0 -q
virtx vm start hr --check -o json
virtx vm delete hr --check -o json
virtx vm update hr --deletion-protection yes -q && virtx vm delete hr --dry-run -o json
virtx vm delete hr --check
virtx snapshot create hr payday -q && virtx vm clone hr past --snapshot payday -o json
virtx snapshot files hr nothing
virtx vm backup past --incremental -q && virtx vm backup past --incremental -o json
virtx backup untrack past -o json
virtx backup restore past --name older --host virt1 --machine pc --video vga --cpu-model maximum --firmware bios --no-secure-boot --no-tpm -o json
virtx backup job update named --test-days 30 -o json
virtx vm delete older --storage --yes -q && virtx trash empty --pool /vms --yes -o json
virtx storage add 127.0.0.1:/export --host virt1
virtx vm isolate hr -q
virtx problem list -o template={code} | grep -x vm_isolated
virtx problem mute vm_isolated:hr --for 7d --note known -o json
virtx problem unmute vm_isolated -o json
virtx notify add mail smtp://127.0.0.1:9 --to ops@example.org --only ha_restart --remind 2d --summary off -o json
virtx notify update mail --url smtp://127.0.0.1:7 --plaintext --no-user --no-trust -o json
virtx notify test mail --summary
virtx notify add pulse https://127.0.0.1:9/ping --heartbeat 1h -o json
virtx notify get pulse -o json
virtx user invite ada --role admin &> ada.invited && ${ENROL} > /dev/null && ${logIn(recoveryCode(1))} -q
${ADA} token create hers --role viewer -q > /dev/null
echo ${PASSWORD} | ${ADA} user recovery-codes --passcode ${recoveryCode(2)} -o json | tee ada.codes
echo ${NEW_SEED} > ada.seed && printf '${PASSWORD}\\n${NEW_SEED}\\n' | ${ADA} user authenticator --passcode $(grep -A1 recovery_codes ada.codes | tail -1 | cut -d'"' -f2) --new-passcode ${
  passcode(1)
} -o json
virtx user logout ada -o json
virtx user logout --all -o json
virtx user disable ada -o json
virtx user get ada -o json
virtxd uninstall --downgrade ${PREVIOUS_VERSION} --dry-run
virtx user enable ada -o json
virtx user reset ada --keep-second-factor -o json
virtx user policy --reauthentication yes --strict-codes yes --sso-second-factor mfa -o json
virtx user delete ada --dry-run -o json
virtx user delete ada --revoke -o json
`.trim().split("\n");
