// SPDX-License-Identifier: GPL-2.0-or-later
/** A command line for every command, with what its JSON or YAML must contain. */
import assert from "node:assert/strict";
import { parse } from "yaml";

export const DOCUMENT_FORMATS = ["json", "yaml"] as const;

/** Reads cases, one per line: `command line => checks`. See {@link checkDocument}. */
function cases(text: string): readonly { readonly line: string; readonly checks: string }[] {
  return text.trim().split("\n").map((row) => {
    const [line = "", checks = ""] = row.split(" => ");
    return { line, checks };
  });
}

const LAUNCHED = "--memory 64MiB --net network=default --user none --ssh-key none --ssh-timeout none";
const SMALL = "--memory 64MiB --disk size=1MiB";

/** In this order on libvirt's test driver. $operation and $backup are the last ones printed. */
export const DRIVER_CASES = cases(`
vm create --name web ${SMALL} --dry-run => name=web memory
vm create --name web ${SMALL} => 0.uuid 0.started=false
vm create --name no ${SMALL} --start => length=1 0.name=no 0.started=true
vm create --name late ${SMALL} --no-wait => 0.state=running 0.operation
operation wait $operation => 0.state=completed 0.result
operation get $operation => id vmname=late
operation list => 0.id
vm list => 0.uuid
vm list --name nothing => length=0
vm get web => uuid
vm inventory => _meta
vm export web => name=web
vm disks web => 0.path
vm log web => 0.op
vm qemu-log web => source=file
vm top => length
vm diagnose web => seconds=0 summary
vm isolate web --dry-run => 0.name=web
vm isolate web => 0.state=completed
vm reconnect web --dry-run => 0.name=web
vm reconnect web => 0.state=completed
search web => 0.kind=vm 0.name=web
snapshot list => length=0
vm update web --memory 96MiB --dry-run => 0.dryrun=true 0.fits=true 0.changes.0.field=memory
vm update web --memory 96MiB --quiet => 0.state=completed 0.changes.length=1
vm update web --memory 96MiB => 0.result=unchanged 0.changes.length=0
vm update web --memory 96MiB --dry-run => 0.result=unchanged 0.fits=true
vm update web --memory 64MiB --no-wait => 0.state=running
operation wait $operation => 0.vmname=web
vm edit web --dry-run => 0.dryrun=true
vm edit web --yes => 0.changes.length=1
vm edit web --yes => 0.result=unchanged
vm clone web copy --dry-run => name=copy
vm clone web copy => 0.uuid
vm move-disk late disk0.qcow2 /vms/ds/late.raw --dry-run => 0.fits=true
vm move-disk late disk0.qcow2 /vms/ds/late.raw => 0.changes.0.after=/vms/ds/late.raw
vm sparsify web => 0.freed
vm tag web --remove trial => 0.state=completed
vm tag web --remove trial --dry-run => 0.name=web
snapshot create web a --dry-run => 0.name=web
snapshot update web a --description tested --dry-run => 0.name=web
snapshot delete web a --dry-run => 0.name=web
vm modernize web --dry-run => 0.kind
vm modernize web => 0.steps
vm secure-boot list web => 0.state=off
vm secure-boot enroll web --dry-run => 0.kind
vm secure-boot enroll web --yes => 0.steps
vm register web => 0.uuid
vm template web base => 0.template=base
vm export-ova web /vms/ds/web.ova => 0.path
vm import-ova /vms/ds/web.ova --name ova --dry-run => name=ova
vm import-ova /vms/ds/web.ova --name ova => 0.uuid
remote invite far --address 127.0.0.1:8080 => name=far command token
remote update far --quota 1GiB => 0.name=far
remote list => 0.state=invited 0.quota=1024
remote get far => name=far
remote delete far => 0.result=deleted
replica list => length=0
remote vms => length=0
vm replicate web --dry-run => 0.name=web
vm switchover web --dry-run => 0.name=web
vm backup web --no-wait => 0.operation 0.backup=null
operation wait $operation => 0.result.name
vm backup web => 0.backup
backup list web => 0.vmname=web 0.vmuuid
backup verify web => 0.verified.length=2 0.unchecked.length=0 0.unrestorable.length=0
backup update web $backup --description tested => 0.state=completed
backup protect web --note clean => 0.vmname=web
backup unprotect web => 0.vmname=web
backup untrack web => 0.name=web 0.state=completed
vault invite cellar --address 127.0.0.1:8080 => name=cellar command token
vault list => 0.state=invited 0.role=vault 0.pulled=null
vault get cellar => name=cellar
vault vms cellar => length=0
report => time vms.0.newest.status vms.0.immutable.status=none logins.0.second_factor
vault delete cellar --yes => 0.name=cellar
backup restore web $backup --dry-run => 0.dryrun=true
backup restore web $backup --yes => 0.backup
backup download web $dir/download => 0.disk 1.name
backup target add far $dir/far --password-file $dir/password => 0.created=true
backup target set far --keep-daily 3 --bandwidth 50MiB/s => 0.name=far
backup target list => 0.keep.daily=3 0.bandwidth=50 0.checked=null
backup target upload far web => 0.snapshot 0.bytes
backup target backups far => 0.vmname=web 0.taken 0.own=true 0.cluster
backup target adopt far --yes => 0.adopted=0
backup target fetch far --all => 0.bytes=0
backup target forget far web --all --yes => length=1
backup target check far => 0.removed=0
backup job set night --selector custom.env=prod,state=off --pool /vms --schedule 2:30 --target far => 0.vms=0 0.next
backup job set night --keep-weekly 4 --timezone Europe/Berlin => 0.name=night
backup job list => 0.keep.last=7 0.keep.weekly=4 0.selector.custom.value=prod 0.target=far
backup job uncovered => 0.uuid
backup job run night => 0.name=night
backup job delete night => 0.name=night
snapshot job set night --selector name=none --schedule 2:30 --keep-daily 3 => 0.vms=0 0.next
snapshot job list => 0.keep.daily=3 0.selector.name=none 0.id
snapshot job run night => 0.name=night
snapshot job delete night => 0.name=night
network create lan --no-nat => 0.name=lan 0.warning
network update lan --user ci => 0.name=lan
network list => 0.driver=overlay 0.users.0=ci
network get lan => bridge=vtx.lan addresses.length=0
network check lan => exit=1 0.cause=host
network update lan --nat => 0.name=lan
vm create --name wired --memory 64MiB --disk size=1MiB --net lan => 0.uuid
network adopt wired => 0.name=wired
network forward create lan tcp:20443 wired => 0.name=tcp-20443
network forward update tcp-20443 wired:443 => 0.name=tcp-20443
network forward list => 0.vm_name=wired
network forward get tcp-20443 => target_port=443
network forward delete tcp-20443 => 0.name=tcp-20443
firewall explain 192.0.2.1 wired tcp:443 => exit=1 paths.0.verdict=drop
firewall log wired => length=0
firewall disconnect --dry-run => exit=1 total=0
firewall disconnect => exit=1 total=0 missing.length=1
vm delete wired --storage --now --yes => 0.name=wired
firewall address-set create office 192.0.2.1 => 0.name=office
firewall address-set update office --remove-address 192.0.2.1/32 --address ::1 => 0.name=office
firewall address-set list => 0.name=office
firewall address-set get office => addresses.length=1
firewall address-set delete office => 0.name=office
network delete lan => 0.name=lan
firewall create web --in tcp:80 => 0.name=web
firewall update web --remove-in tcp:80 --out any --tag a=b => 0.name=web
firewall list => 0.rules.length=1
firewall get web => rules.0.direction=out
firewall delete web => 0.name=web
backup target remove far --yes => 0.name=far
backup delete web --all --yes => length=2 0.name
backup delete web --all --yes => length=0
snapshot create web a => 0.snapshot=a
snapshot update web a --description tested => 0.snapshot=a
snapshot list web => 0.name=a
snapshot revert web a --dry-run => 0.snapshot=a 0.steps.0.action=revert 0.steps.0.disk
snapshot revert web a --yes => 0.snapshot=a
snapshot delete web a --yes => 0.snapshot=a
snapshot forget web --yes => 0.uuid
vm start --selector name=web --dry-run => 0.name=web 0.state=poweroff
vm backup --selector name=web --dry-run => 0.name=web 0.state=poweroff
vm sparsify --selector name=web --dry-run => 0.name=web 0.state=poweroff
vm disks --selector name=web --dry-run => 0.name=web 0.state=poweroff
vm secure-boot list --selector name=web --dry-run => 0.name=web 0.state=poweroff
ha enable --selector name=web --dry-run => 0.name=web 0.state=poweroff
ha disable --selector name=web --dry-run => 0.name=web 0.state=poweroff
vm start web copy => length=2 1.state=completed
vm start web => exit=5 0.state=failed 0.error
vm wait web copy => length=2 0.result=running
vm stop --selector name=web --dry-run => 0.name=web 0.state=running
vm kill --selector name=web --dry-run => 0.name=web 0.state=running
vm pause --selector name=web --dry-run => 0.name=web 0.state=running
vm restart --selector name=web --dry-run => 0.name=web 0.state=running
vm reset --selector name=web --dry-run => 0.name=web 0.state=running
vm resume --selector name=web --dry-run => 0.name=web 0.state=running
vm pause web => 0.operation
vm resume web => 0.operation
vm reset web --yes => 0.operation
vm send-key web a => 0.name=web
vm restart web => 0.operation
vm stop web => 0.operation
vm kill copy no --yes => length=2
vm kill --selector name=nothing => length=0
vm delete copy --dry-run => 0.name=copy
vm delete copy ova --storage --yes => 0.trashuntil
trash list => 0.vmname 0.vmuuid
trash restore copy --dry-run => 0.vmuuid
trash restore copy => 0.vmuuid 0.files.0
trash empty --all --yes => 0.uuid
trash empty --all --yes => length=0
image add raw /vms/ds/late.raw --dry-run => 0.name=raw
image add raw /vms/ds/late.raw => 0.name=raw
launch raw ${LAUNCHED} --dry-run => name=raw1
launch raw ${LAUNCHED} => 0.uuid 0.name=raw1
vm kill raw1 --yes => 0.name=raw1
vm delete raw1 --yes => 0.name=raw1
image list => 0.name=base
image dependents base => length=0
image prune => 0.name=uploads
image delete base --yes => 0.name=base
image catalogue set $mirror => 0.name
image catalogue list => 0.name=linux
preset set small --cpus 2 => 0.flags.cpus.0=2
storage offer /vms/ds/a.iso /vms/ds/b.iso => length=2
storage offer --withdraw /vms/ds/a.iso => 0.path=/vms/ds/b.iso
export --kind preset => 0.kind=preset 0.name=small
export $dir/files --kind preset => 0.name
apply $dir/files => length=0
preset delete small => 0.name=small
apply $dir/files --dry-run => exit=2 0.action=create 0.state=unbegun
apply $dir/files => 0.kind=preset 0.state=completed
preset set small --cpus 2 => 0.name=small
schema => definitions
preset list => 0.name=small
preset delete small => 0.name=small
host list => 0.uuid
host get $host => uuid facts.kernel
host log $host => source=memory
host top => 0.name
host set $host --tags ssd => 0.tags.0=ssd
host cordon $host --reason old => 0.cordoned=true
host uncordon $host => 0.cordoned=false
host fence set $host $bmc --file $dir/password => 0.uuid
host fence list => 0.address
host fence test => 0.power
host fence remove $host => 0.uuid
placement explain web => 0.fits
plan --add 64MiB => fits
ha freeze => until
ha status => freeze
ha thaw => 0.state=completed
storage list => 0.uuid
storage get /vms => uuid
storage kept => length=0
storage files => 0.path 0.kind
storage files /vms --kind orphan --search raw1 => length=1 0.kind=orphan
storage trash /vms/ds/raw1/disk0.qcow2 --dry-run => 0.files.0
storage trash /vms/ds/raw1/disk0.qcow2 --yes => 0.trash 0.trashuntil
storage history /vms => range=day points
vm history web --range year => name=web stepseconds=86400
host history $host => uuid points
cluster history => range=day
storage allow 600a0980* 600b0980* => length=2
storage allow => 0.lun
storage forbid 600a0980* => 0.name
secret set pw --cloud-init password --file $dir/password => 0.name=pw
secret list => 0.name=pw
secret delete pw => 0.name=pw
problem list => length
notify add ops smtp://127.0.0.1:9 --to ops@example.org --only ha_restart => 0.name=ops
notify list => 0.name=ops 0.severity=warning
notify update ops --severity critical => 0.name=ops
notify delete ops => 0.name=ops
team create blue --max-vms 5 => 0.name=blue 0.scope.custom.value=blue
team update blue --private => 0.scope.limits.vms=5
team set blue --max-vms 6 => 0.scope.private=true
team get blue => name=blue
team list => 0.name=blue 0.members.length=0
vm create --name gift ${SMALL} => 0.name=gift
vm hand-over gift --team blue --dry-run => 0.name=gift
vm hand-over gift --team blue --yes => 0.state=completed
vm delete gift --yes => 0.name=gift
team delete blue => 0.name=blue
user invite ada --role operator => name=ada state=invited url
user get ada => name=ada
user update ada --tag team=blue => 0.name=ada
user list => 0.name=ada 0.scope.custom.value=blue 0.last_login=null
user reset ada => url
user disable ada => 0.name=ada 0.result=disabled
user enable ada => 0.name=ada 0.result=enabled
user logout ada => 0.name=ada
user policy --second-factor no => second_factor=false strict_codes=false
user logout --all => 0.name=all
user delete ada --revoke --dry-run => 0.name=ada 0.dryrun=true
user delete ada => 0.name=ada
token create ci => token
whoami => name=local role=admin scope=null
quota --of-token ci => name=ci used.vms
token update ci --expires 1d => 0.name=ci 0.role=viewer
token list => 0.name=ci
token revoke ci unknown => exit=4 length=1 0.name=ci
oidc set $issuer --viewer staff => 0.keys
oidc group set blue -l custom.team=blue --max-vms 2 => 0.scope.limits.vms=2
oidc show => issuer groups.0.name=blue
oidc group remove blue => 0.name=blue
ui => url expires
oidc remove => 0.state=completed
cluster rebalance --apply --yes => length=0
audit => 0.operation
config set lab virt1 => 0.servers.0=virt1
config show => profiles.lab
logout --profile lab => 0.name=lab
config remove lab => 0.name=lab
simulate --example => hosts
version => version
help vm => text
man => text
completion bash => text
provider install => 0.name=virtx/virtx 0.directory
`);

/** What needs real hosts: in this order on virt1 of a secured lab with leases, where web1 runs. */
export const LAB_CASES = cases(`
cluster status => hosts=2
cluster cpu => hosts.length=2
cluster verify => length=0
cluster test --host virt1 --pool /vms => 0.check 0.result
support-bundle support.tar.gz => 0.name=support.tar.gz 0.bytes
licences => text
vm guest get web1 => name=web1
vm guest password web1 <<< secret => 0.user=root
vm guest ssh-key web1 key.pub => 0.user=root
vm guest set-time web1 => 0.uuid
vm guest trim web1 => 0.uuid
vm console web1 --log => text
vm screenshot web1 web1.png => 0.file=web1.png
vm screen web1 --timeout 10s => port url
vm rescan web1 => length
vm dump web1 => 0.path
vm import --file old.xml --dry-run => 0.what
vm import --file old.xml --yes => 0.uuid 0.findings.0.what
vm migrate web1 old --dry-run => 0.vmname=web1 1.vmname=old
vm migrate old --host virt2 => 0.target=virt2
vm migrate web1 --host virt2 --bandwidth 1MiB --no-wait => 0.state=running
operation cancel $(virtx operation list --state running -o name) => 0.operation
lease list => 0.key
ha enable web1 --accept-no-watchdog => 0.name=web1
ha disable web1 => 0.name=web1
vm kill web1 --yes => 0.name=web1
lease break web1 => 0.name
host mapping set virt1 data directory /srv/data => 0.source=/srv/data
host mapping list => 0.name=data
host mapping delete virt1 data => 0.name=data
storage add fast => 0.verdict=ok
storage check fast => 0.verdict=ok
storage allow $lun iscsi://$portal => length=2
storage assign $lun virt1 => 0.host=virt1
storage fence $lun off => 0.fence=false
storage wipe $lun --yes => 0.operation
storage iscsi discover $portal => 0.path
host drain virt2 --dry-run => 0.name=old
host drain virt2 => 0.name=old
host resume virt2 => length
host invite => token
cluster backup cluster.backup <<< a-long-passphrase => 0.name=cluster.backup
ca set --auto => mode=auto
ca status => holders.0.name=virt1
cluster rekey => 0.state=completed
`);

/** After those, when the pool is unmounted and virt2 has crashed. */
export const LOST_HOST_CASES = cases(`
host confirm-dead virt2 --yes => 0.uuid
host remove virt2 --force --yes => 0.result=removed
storage forget fast => 0.uuid
login virt1 --fingerprint $(cat fingerprint) < token => 0.role=admin
cluster recertify => 0.fingerprint
`);

/** The checks of commands that need a special scene, and the file below tests/ that has it and runs them. */
export const SCENE_CASES = {
  "vm ip": { file: "lab/features/networks/networks_test.ts", checks: "name=db address=10.77.0.9" },
  "session list": { file: "lab/features/accounts/page_login_test.ts", checks: "length=2 0.current=true" },
  "session end": { file: "lab/features/accounts/page_login_test.ts", checks: "0.name" },
  "user authenticator": { file: "lab/features/accounts/page_login_test.ts", checks: "0.name=ada" },
  "user recovery-codes": {
    file: "lab/features/accounts/page_login_test.ts",
    checks: "name=ada recovery_codes.9",
  },
  "user password": { file: "lab/features/accounts/page_login_test.ts", checks: "0.name=ada" },
  "backup test": { file: "long/features/backups/backup_drill_test.ts", checks: "0.backup 0.seconds" },
  "backup screenshot": { file: "long/features/backups/backup_drill_test.ts", checks: "0.file=web1.png" },
  "backup files": { file: "long/features/backups/backup_files_test.ts", checks: "0.name 0.type" },
  "snapshot files": { file: "long/features/backups/backup_files_test.ts", checks: "0.name 0.type" },
  "vm port-forward": { file: "long/features/tunnels/tunnels_test.ts", checks: "0.local_port 0.port=22" },
  "cluster secure": { file: "lab/readme_test.ts", checks: "0.result=secured" },
  "cluster reboot": { file: "long/drain_test.ts", checks: "0.name" },
  "notify test": { file: "unit/features/notifications/delivery_test.ts", checks: "0.name=ops 0.sender" },
  "problem mute": { file: "unit/features/notifications/daemon_test.ts", checks: "0.result=muted 0.until" },
  "problem unmute": {
    file: "unit/features/notifications/daemon_test.ts",
    checks: "length=2 0.result=unmuted",
  },
  "ha evict": { file: "long/features/ha/ha_policies_test.ts", checks: "0.name=db1 0.refusal=" },
  "storage adopt": { file: "long/features/adoption/adoption_test.ts", checks: "0.pool=/vms/ds/images" },
  "storage adopt --dry-run": {
    file: "lab/features/adoption/running_guest_test.ts",
    checks: "0.pool=/vms/ds/images",
  },
  "import login": { file: "long/features/imports/vsphere_test.ts", checks: "0.name" },
  "import login --dry-run": { file: "long/features/imports/vsphere_test.ts", checks: "0.name" },
  "import logout": { file: "long/features/imports/vsphere_test.ts", checks: "0.name" },
  "import logout --dry-run": { file: "long/features/imports/vsphere_test.ts", checks: "0.name" },
  "import plan": { file: "unit/features/imports/plans_test.ts", checks: "length=3 0.running=true" },
  "import plan --dry-run": { file: "unit/features/imports/plans_test.ts", checks: "length=3 0.running=true" },
  "import undo": { file: "unit/features/imports/plans_test.ts", checks: "0.name=db" },
  "import undo --dry-run": { file: "unit/features/imports/plans_test.ts", checks: "0.name=db" },
  "import run": { file: "unit/features/imports/plans_test.ts", checks: "length=2 1.step=imported" },
  "import run --dry-run": { file: "unit/features/imports/plans_test.ts", checks: "0.method=copy" },
  "import list": { file: "unit/features/imports/plans_test.ts", checks: "1.step=reverted" },
  "storage update": { file: "lab/ceph_test.ts", checks: "0.verdict=ok" },
  "vault add": { file: "lab/support/vault_sites.ts", checks: "0.name" },
  "vault update": { file: "lab/features/report/vault_test.ts", checks: "0.name=berlin" },
  "vault pull": {
    file: "lab/features/report/vault_test.ts",
    checks: "0.name=berlin 0.pulled=1 0.bytes",
  },
  "vault accept": { file: "lab/features/report/vault_test.ts", checks: "0.accepted=1" },
  "remote add": { file: "lab/support/two_sites.ts", checks: "0.name=b" },
  "remote confirm-down": { file: "long/features/replication/guards_test.ts", checks: "0.name=b" },
  "remote overview": {
    file: "lab/features/replication/two_servers_test.ts",
    checks: "0.name=web 0.server=b",
  },
  "remote login": { file: "lab/features/replication/two_servers_test.ts", checks: "url expires" },
  "remote fence": { file: "long/features/replication/guards_test.ts", checks: "0.name=a" },
  "vm replicate": { file: "lab/support/two_sites.ts", checks: "0.uuid 0.state=completed" },
  "vm switchover": { file: "lab/features/replication/replication_test.ts", checks: "0.name=web 0.operation" },
  "vm release": { file: "long/features/replication/away_test.ts", checks: "0.name=web 0.state=completed" },
  "replica sync": { file: "lab/support/two_sites.ts", checks: "0.sent" },
  "replica get": {
    file: "lab/features/replication/replication_test.ts",
    checks: "role=replica points.1.taken",
  },
  "replica verify": { file: "lab/features/replication/replication_test.ts", checks: "0.differing" },
  "replica test": { file: "long/features/replication/guest_test.ts", checks: "0.seconds" },
  "replica promote": { file: "lab/features/replication/replication_test.ts", checks: "0.name=web" },
  "replica failback": { file: "lab/features/replication/replication_test.ts", checks: "0.name=web" },
  "replica delete": { file: "lab/features/replication/replication_test.ts", checks: "0.name=web" },
  "storage delete": { file: "long/support/volume_steps.ts", checks: "0.name=/dev/virtxd.san/rest" },
  "storage iscsi login": { file: "long/support/lun_steps.ts", checks: "length=2 0.state=completed" },
  "storage iscsi rescan": { file: "long/support/lun_steps.ts", checks: "length=2 0.state=completed" },
  "storage iscsi logout": { file: "long/support/volume_steps.ts", checks: "0.name=virt1 0.state=completed" },
} as const;

/** Checks what one of the {@link SCENE_CASES} has printed with `-o json`. */
export function checkScene(command: keyof typeof SCENE_CASES, stdout: string): void {
  checkDocument({ code: 0, stdout, stderr: "" }, "json", SCENE_CASES[command].checks);
}

/**
 * Parses the output as exactly one document, checks it, and returns it.
 * @param checks `0.uuid` must have a value, and `0.name=web` this one. `exit=5` expects a failure
 */
export function checkDocument(
  { code, stdout, stderr }: { readonly code: number; readonly stdout: string; readonly stderr: string },
  format: string,
  checks: string,
): unknown {
  assert.equal(code, Number(/^exit=(\d+)/.exec(checks)?.[1] ?? 0), stderr + stdout);
  const document: unknown = format === "json" ? JSON.parse(stdout) : parse(stdout, { version: "1.1" });
  assert.ok(document instanceof Object, `no document: ${stdout}`);
  for (const check of checks.replace(/^exit=\d+ /, "").split(" ")) {
    const [path = "", wanted] = check.split("=");
    const value = fieldAt(document, path);
    assert.ok(
      wanted === undefined ? (value ?? "") !== "" : String(value) === wanted,
      `no ${check} in ${stdout}`,
    );
  }
  return document;
}

export function fieldAt(document: unknown, path: string): unknown {
  return path.split(".").reduce((at, key) => Object(at)[key], document);
}
