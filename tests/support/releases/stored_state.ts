// SPDX-License-Identifier: GPL-2.0-or-later
import { SYSTEMCTL } from "../../../scripts/lab/bare_install.ts";
import { skewedClock } from "../../../scripts/lab/faults/clock.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { CliHost } from "../../lab/support/cli_host.ts";
import { LabCluster } from "../../lab/support/lab_cluster.ts";
import { startLabNas } from "../../lab/support/lab_nas.ts";
import { untilJoined } from "../../lab/support/leased_lab.ts";
import { TestLab } from "../../lab/support/test_lab.ts";
import { IMAGES, OldHost, POOL } from "../../lab/support/old_host.ts";
import { ADA, ENROL, logIn, recoveryCode } from "./account_lines.ts";
import { deskOf } from "./session.ts";
import { PROXMOX_FILES } from "./session_lines.ts";
import { AT_B, HANDED_OVER, untilCopied, VAULT_INVITATION } from "./site_lines.ts";

/** Describes the archive of a secured host. Its keys, tokens and secrets belong to a lab that is gone. */
export interface StoredState {
  readonly hostUuid: string;
  /** UTC milliseconds. */
  readonly recordedAt: number;
  /** The JSON that the release printed, by command. */
  readonly listings: Readonly<Record<string, unknown>>;
}

export const CREATE = "virtx vm create --memory 64MiB --cpu-model maximum --disk size=1MiB --name";

/** Shell functions that write and verify a pattern: `put VM BLOCK BYTE`, `has VM BLOCK BYTE [DISK]`. */
export const PATTERNS = `
disk() { virsh domblklist "$(virtx vm get "$1" -o 'template={uuid}')" | grep -o '/vms/.*' | sed -n \${2:-1}p; }
put() { qemu-io -f qcow2 -c "write -P $3 $(($2 * 64))k 64k" "$(disk "$1")"; }
has() { qemu-io -f qcow2 -r -c "read -P $3 $(($2 * 64))k 64k" "$(disk "$1" $4)"; }
`;

const INIT = `virtxd init --force --no-watchdog &&
until virtx host get $(hostname) -o template={lockid} | grep -v ^0; do sleep 2; done`;

/** Prints the ID of the attached disk whose path has this part. */
export function diskId(part: string): string {
  return `virtx vm disks -o 'template={path} {id}' | grep -Po '${part}\\S* \\K.+'`;
}

const BACKUP_POOL = "/vms/ds/safe";
const MOUNT_BACKUP_POOL = `mount --mkdir --bind /vms/safe ${BACKUP_POOL}`;
const ON_REQUEST = "--every none --test none";

export const ADD_SPARE_BRIDGE = "ip link add spare type bridge && ip link set spare up";
export const NAS_UNIT = "/etc/systemd/system/vms-ds-filer.mount";

/**
 * The live restore of "streamed" stays unfinished, because its disk is in the trash. Each cluster is a vault
 * of the other. "owed" cannot start again without its bridge, and nothing listens for the NAS. The cordon
 * comes last, because it refuses new VMs.
 */
const SETUP: readonly string[] = `
${CREATE} layered --net bridge=br0 --custom team=blue --description 'Zürich <&>'
put layered 0 1 && virtx snapshot create layered one
put layered 1 2 && virtx snapshot create layered two --description second
put layered 2 3
${CREATE} saved && put saved 0 4
virtx vm start saved && virtx vm backup saved && virtx vm kill saved --yes
put saved 1 5
virtx vm start saved && virtx vm backup saved && virtx vm kill saved --yes
${CREATE} deleted && put deleted 0 6 && virtx vm template deleted base
virtx vm delete deleted --storage --yes
virtx vm create --memory 64MiB --cpu-model maximum --image base --name guarded
virtx ha enable guarded --class home --accept-no-watchdog --priority 7 --max-restarts 2
virtx token create admin --role admin -q > admin.token
virtx token create blue --role operator --custom team=blue --max-vms 3 -q > blue.token
virtx token create revoked --role admin -q > revoked.token && virtx token revoke revoked
echo twelve-letters | virtx secret set san --portal 127.0.0.1 --user virtx
echo recorded-secret | virtx secret set seed --cloud-init password
${CREATE} seeded --user me --cloud-init-secret seed
virtx preset set small --memory 64MiB
virtx host set virt1 --tags ssd --failure-domain rack1
virtx network create lan --no-nat && virtx firewall create web --in tcp:80
${CREATE} networked --net network=lan
echo twelve-letters > password && mkdir /vms/far && virtx backup target add far /vms/far --password-file password
virtx backup target upload far saved
virtx backup job set night --selector custom.team=red --pool /vms --schedule 2:30 --target far
virtx notify add ops smtp://127.0.0.1:9 --to ops@example.org --only ha_restart
virtx notify add chat https://127.0.0.1:9/hook --format ntfy --only ha_restart
virtx network create nat && virtx firewall address-set create office 192.0.2.1
virtx firewall create mail --in log:tcp:22@set:office --out reject:tcp:25
${CREATE} named --disk size=2MiB,name=data --net nat,name=front --boot-order net0,disk1 --deletion-protection yes
virtx network forward create nat tcp:20443 named
virtx snapshot job create daily --vm named --schedule 2:30 --keep-daily 3 && virtx snapshot job run daily
virtx token create hidden --role operator --tag team=blue --private --max-disk 1GiB -q > hidden.token
printf 'kind: stack\\nname: shop\\n---\\nkind: preset\\nname: pruned\\nflags: { cpus: 2 }\\n' > shop.yaml && virtx apply shop.yaml
${CREATE} undone && put undone 0 8 && virtx vm backup undone && put undone 0 9 && virtx backup restore undone --yes
${CREATE} secure --firmware uefi --tpm && virtx vm start secure && virtx vm kill secure --yes
sha256sum /vms/ds/nvram/$(virtx vm get secure -o template={uuid}).fd $(find /var/lib/libvirt/swtpm -name '*.permall') > secure.sums
virtx vm delete secure --storage --yes
${CREATE} sent --custom tier=gold && put sent 0 10 && virtx vm replicate -l tier=gold --to b --every 1d
until virtx snapshot list named -o name | grep .; do sleep 2; done
until [ $(virtx replica list -o json | grep -c '"state": "ok"') = 2 ]; do sleep 2; done
virtx host set virt1 --memory-reserve 64MiB --memory-overcommit 1.5
virtx token create granted --role operator --vms 'wired*' --net lan --firewall web --file-restore yes -q > granted.token
virtx network create dmz --subnet 10.77.0.0/24 --nat-address 192.0.2.7
printf '#cloud-config\\nhostname: recorded-document\\n' > own.yaml && ${CREATE} custom --user-data own.yaml
${CREATE} wired --net dmz,extra-ips=10.77.0.99 && virtx network forward create dmz tcp:20080,20082 wired
${CREATE} keeper --disk size=1MiB,name=data,keep=yes && qemu-io -c 'write -P 13 0 64k' /vms/ds/keeper/disk1.qcow2
virtx vm delete keeper --storage --now --yes
${CREATE} reshaped --tpm --disk size=1MiB,name=data && qemu-io -c 'write -P 14 0 64k' /vms/ds/reshaped/disk1.qcow2
virtx vm start reshaped && virtx vm kill reshaped --yes && virtx snapshot create reshaped before
sha256sum /var/lib/libvirt/swtpm/$(virtx vm get reshaped -o template={uuid})/*/*.permall > reshaped.sums
virtx vm update reshaped --memory 96MiB --firmware uefi && virtx vm update reshaped --remove-disk data --storage --yes
${CREATE} folded && virtx backup job create packed --vm folded --pool /vms --compress --full-every 9 --schedule 2:30
for n in 0 1 2; do put folded $n 2$n && virtx vm start folded && virtx vm backup folded --compress && virtx vm kill folded --yes || exit; done
virtx backup delete folded $(ls /vms/ds/.virtxd/backups/$(virtx vm get folded -o template={uuid}) | head -1) --fold --yes
${
  CREATE.replace(
    "=1MiB",
    "=24MiB",
  )
} large && qemu-io -c 'write -P 15 0 24M' $(disk large) && virtx vm backup large --compress
virtx backup restore large --live --name streamed --bandwidth 1MiB && virtx vm kill streamed --yes
virtx vm delete streamed --storage --yes && ls /vms/ds/.virtxd/streams/*
${CREATE} missed && virtx ha enable missed --class home --accept-no-watchdog --priority 9 && virtx vm delete missed --storage --yes
printf 'kind: stack\\nname: blog\\n---\\nname: dropped\\nmemory: 64MiB\\ndisks: [{ size: 1MiB }]\\n' > blog.yaml && virtx apply blog.yaml
put dropped 0 16 && head -2 blog.yaml > none.yaml && virtx apply none.yaml --prune --yes
${PROXMOX_FILES} && virtx import run plan.yaml --yes
mount --mkdir --bind ${IMAGES} ${POOL} && mv /run/systemd/system{,.off} # the lab has no mount units
virtx storage adopt ${IMAGES} --yes && virtx vm import adopted --yes && mv /run/systemd/system{.off,}
virtx remote update b --bandwidth 100MiB && virtx replica verify sent
${CREATE.replace("size=", "path=/vms/ds/own-place.qcow2,size=")} departed && put departed 0 17
virtx vm replicate departed --to b --every 1d --verify 7d && ${untilCopied("departed")}
virtx vm switchover departed --yes && ${untilCopied("departed")}
(cd /vms/.virtxd && rm -df checks && touch checks && ! virtx storage check /vms && rm checks) # a file is in its way
virtx team create sales --private --net lan --max-vms 2 --max-disk 1GiB
virtx token create pipeline --role operator --team sales -q > pipeline.token
virtx user invite ada --role operator --team sales &> ada.invited && ${ENROL} && virtx user invite bob > bob.invited
${logIn(recoveryCode(1))} && cp -r ada ada.ended && ${ADA} logout
${logIn(recoveryCode(2))}
${CREATE.replace("virtx", ADA)} crm && put crm 0 30
qemu-img convert -O qcow2 $(disk crm) ours.qcow2 && ${ADA} image add ours ours.qcow2 --arch amd64
${CREATE} infected --net bridge=br0 --net bridge=br0,link=down --fs-freeze no && virtx vm isolate infected
mkdir /vms/safe && ${MOUNT_BACKUP_POOL} && virtx storage add safe --backups-only
${CREATE} grown --disk size=1MiB,name=swap,skip-backup=yes && put grown 0 31 && virtx vm backup grown --pool safe
virtx vm update grown --disk path=$(disk grown),size=2MiB && put grown 20 32
virtx vm backup grown --pool safe --incremental | grep 'only the changes' && virtx backup protect grown --note audit
${CREATE} moved --machine pc --disk size=1MiB,bus=ide && virtx vm export moved > moved.yaml
virtx vm move-disk moved disk0.qcow2 /vms/ds/elsewhere.qcow2 && put moved 0 33
${CREATE} heir --disk size=1MiB,name=data,keep=yes && ${diskId("heir/disk1")} > heir.id
virtx vm delete heir --storage --now --yes
${CREATE} alone && virtx vm replicate alone --to b --every 1d --start-alone && ${untilCopied("alone")}
virtx remote update b --trash 14d --accept-memory yes --share operator
${CREATE} discarded && put discarded 0 34 && virtx vm replicate discarded --to a --every 1d --keep 0 && ${
  untilCopied("discarded")
} ${AT_B}
put discarded 0 35 && virtx replica sync discarded && virtx replica delete discarded --yes ${AT_B}
${
  CREATE.replace(
    "=1MiB",
    "=2MiB",
  )
} books && qemu-io -c 'write -P 36 0 2M' $(disk books) && virtx vm backup books ${AT_B}
put books 1 37 && ${CREATE} vanished && ${CREATE} retired && virtx vm backup books vanished retired ${AT_B}
virtx vault invite cellar > ${HANDED_OVER} ${AT_B}
virtx vault add berlin ${VAULT_INVITATION} ${ON_REQUEST} --keep-last 5 --keep-daily 7 --quota 1GiB && virtx vault pull berlin
qemu-io -c 'write -P 38 0 2M' $(disk books) && virtx vm backup books ${AT_B}
virtx backup delete vanished --all --yes && virtx backup delete retired --all --yes ${AT_B}
virtx vault pull berlin && virtx vault accept berlin retired --yes && virtx vault update berlin --address 127.0.0.1:9
virtx vault invite attic > ${HANDED_OVER}
virtx vault add munich ${VAULT_INVITATION} ${ON_REQUEST} && virtx vault pull munich --vm saved ${AT_B}
virtx user policy --second-factor yes
virtx user invite eve > /dev/null && virtx user disable eve
virtx user policy --reauthentication yes --sso-second-factor mfa
virtx notify update ops --remind 2d --summary on && virtx notify add pulse https://127.0.0.1:9/ping --heartbeat 1h
virtx problem mute vm_isolated:infected --for 7d --note known
virtx backup job update night --test-days 30 && virtx vault update berlin --exclude retired
virtx team create lab --private && virtx token create heiress --role operator --team lab -q > heiress.token
${CREATE} given && put given 0 40 && virtx vm backup given && virtx vm hand-over given --team lab --yes
virtx vm delete given --storage --now --yes
${CREATE} crashed --genid auto --disk size=1MiB,bus=sata --start && virtx snapshot create crashed live --memory
kill -KILL $(cat /run/libvirt/qemu/$(virtx vm get crashed -o template={uuid}).pid)
until virtx problem list -o template={code} | grep -x vm_crashed; do sleep 1; done
${ADD_SPARE_BRIDGE} && ${CREATE} owed --net bridge=spare --start && virtx vm restart owed --no-wait
until grep restart /var/lib/virtxd/*owed.json; do sleep 1; done
ip link del spare && virsh destroy $(virtx vm get owed -o template={uuid})
until virtx problem list -o template={code} | grep -x guest_interrupted; do sleep 1; done
mount --bind ${SYSTEMCTL} /usr/bin/systemctl # where the daemon looks for it
virtx storage add $NAS:/filer --backups-only && sed -i 's/^What=.*:/What=127.0.0.1:/' ${NAS_UNIT}
virtx host cordon virt1 --reason retired
`.trim().split("\n");

const LISTINGS: readonly string[] = [
  ...["layered", "saved", "guarded", "seeded"].map((vm) => `virtx vm export ${vm} --format json`),
  ...["backup", "trash", "token", "secret", "image", "preset", "operation"].map((noun) =>
    `virtx ${noun} list -o json`
  ),
  "virtx snapshot list layered -o json",
  "virtx ha status -o json",
  "virtx export -o json",
  "virtx backup target backups far -o json",
  "virtx notify list -o json",
  "virtx audit --vm layered -o json",
  "virtx vm export named --format json",
  "virtx snapshot list named -o json",
  "virtx quota --of-token hidden -o json",
  "virtx remote list -o json",
  "virtx replica get received -o json",
  ...["custom", "wired", "reshaped", "adopted"].map((vm) => `virtx vm export ${vm} --format json`),
  "virtx snapshot list reshaped -o json",
  "virtx storage kept -o json",
  "virtx import list -o json",
  "virtx remote vms -o json",
  "virtx audit --name reshaped --details -o json",
  ...["infected", "grown", "moved"].map((vm) => `virtx vm export ${vm} --format json`),
  ...["user", "team", "vault"].map((noun) => `virtx ${noun} list -o json`),
  ...["berlin", "attic"].map((name) => `virtx vault vms ${name} -o json`),
  `${ADA} session list -o json`,
  "virtx user policy -o json",
  "virtx quota --of-team sales -o json",
  "virtx replica get discarded -o json",
  "virtx vm export crashed --format json",
  "virtx snapshot list crashed -o json",
  "virtx backup job get night -o json",
];

/** Fields with prose or its parts, or with what the file system has allocated. */
const UNSTABLE = /^(why|reason|warnings|error|doubt|alert|\w+_fields|physical|used|space)$/;

const FILES: readonly string[] = [
  "vms var/lib/virtxd etc/libvirt/qemu/*.xml run/virtxd/*.operations etc/systemd/system/*.mount",
  IMAGES.slice(1),
  "tmp/desk/{*.token,*.sums,{blog,plan,moved}.yaml,ada*,bob.invited,heir.id}",
];

/**
 * Sets up a host with the executable of a release, uses it, and writes its files to an archive. A second
 * cluster is only there to replicate VMs and to pull backups, each way.
 */
export async function recordState(executable: string, archive: string): Promise<StoredState> {
  await using lab = await TestLab.up({ hosts: 2, sites: 2, bare: true, sanlock: true });
  const initialised = async (n: number): Promise<CliHost> => {
    await lab.host(n).install(executable, "/usr/local/bin/virtxd");
    const desk = await CliHost.set(LabCluster.running(lab), n);
    await desk.must(INIT);
    return desk;
  };
  const [desk, remote] = await Promise.all([initialised(1), initialised(2)]);
  const { host } = desk;
  await desk.must((await remote.must("virtx remote invite a")).trim().replace(" virt2 ", " b "));
  await remote.must(
    `${PATTERNS}${CREATE} received && put received 0 11 && virtx vm replicate received --to a --every 1d`,
  );
  await new OldHost(host).define("adopted", "adopted.img");
  const sites = deskOf({ desk: (n) => n === 1 ? desk : remote });
  using nas = await startLabNas([host], ["/filer"]);
  for (const line of SETUP) {
    const { code, stdout, stderr } = await sites.sh(`NAS=${nas.address}${PATTERNS}${line}`);
    if (code !== 0) throw new Error(`${line}: exit code ${code}\n${stderr}${stdout}`);
  }
  await desk.must("virtx remote update b --address 127.0.0.1:9");
  await desk.shows("virtx ha status", /guarded.*stopped/);
  const listings: Record<string, unknown> = {};
  for (const line of LISTINGS) {
    listings[line] = JSON.parse(
      await desk.must(line),
      (key, value) => UNSTABLE.test(key) ? undefined : value,
    );
  }
  await desk.must(
    "systemctl stop virtxd && sanlock client rem_lockspace -s $(sanlock client gets | cut -d' ' -f2)",
  );
  await desk.must(`umount ${POOL} ${BACKUP_POOL} /vms/ds/filer`);
  // The record of the machine is left out, as when a host moves to other hardware.
  await desk.must(`cd / && tar -czf /tmp/state --sparse --exclude machines ${FILES.join(" ")}`);
  await Deno.copyFile(await host.path("/tmp/state"), archive);
  return { hostUuid: host.record.uuid, recordedAt: Date.now(), listings };
}

/**
 * Without their times, copies of files in the trash are `foreign`, and kept disks have no owner. The pools
 * are mounted as their units do at boot. An archive lacks what its release did not have.
 */
const AFTER_UNPACKING = `
for part in vms/ds/.virtxd/trash vms/ds/keeper vms/ds/heir; do
  if [ -e /$part ]; then tar -xzf /tmp/state -C / $part; fi
done
if [ -e ${POOL} ]; then mount --bind ${IMAGES} ${POOL}; fi
if [ -e /vms/safe ]; then ${MOUNT_BACKUP_POOL}; fi`;

export async function unpack(host: LabHost, archive: string): Promise<void> {
  await host.install(archive, "/tmp/state");
  await host.exec(["tar", "-xzf", "/tmp/state", "--touch", "-C", "/"]);
}

/** The environment of a program whose clock goes on from the time of a recording. */
export function clockAfter(recordedAt: number): Readonly<Record<string, string>> {
  return skewedClock(recordedAt + 60_000 - Date.now());
}

/** A strict shell with {@link PATTERNS}, whose clients have a clock of {@link clockAfter}. */
export function shellWith(
  desk: CliHost,
  env: Readonly<Record<string, string>>,
): (line: string) => Promise<string> {
  const clock = Object.entries(env).map(([name, value]) => `${name}='${value}'`).join(" ");
  const programs = ["virtx", "curl", "date"].map((name) => `${name}() { env ${clock} ${name} "$@"; }`);
  return (line) => desk.must(programs.join("\n") + PATTERNS + line);
}

/**
 * Starts the built executable on the files of an archive. Its clock goes on from the time of the recording,
 * so certificates, tokens and the trash never expire. Returns a strict shell with that clock.
 */
export async function openState(
  held: AsyncDisposableStack,
  { hostUuid, recordedAt }: StoredState,
  archive: string,
): Promise<(line: string) => Promise<string>> {
  const lab = held.use(
    await TestLab.up({
      hosts: 1,
      sanlock: true,
      uuids: [hostUuid],
      certified: false, // the archive has the certificates
      prepare: async (host) => {
        await unpack(host, archive);
        await host.exec(["sh", "-ec", AFTER_UNPACKING]);
      },
    }),
  );
  const env = clockAfter(recordedAt);
  const desk = await CliHost.set(
    held.use(await LabCluster.start(lab, { env, args: ["--ha-cold-start", "0s"] })),
  );
  await untilJoined(desk.cluster);
  return shellWith(desk, env);
}
