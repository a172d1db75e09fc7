// SPDX-License-Identifier: GPL-2.0-or-later
import { skewedClock } from "../../../scripts/lab/faults/clock.ts";
import { CliHost } from "../../lab/support/cli_host.ts";
import { LabCluster } from "../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../lab/support/leased_lab.ts";
import { TestLab } from "../../lab/support/test_lab.ts";

/** Describes the archive of a secured host. Its keys, tokens and secrets belong to a lab that is gone. */
export interface StoredState {
  readonly hostUuid: string;
  /** UTC milliseconds. */
  readonly recordedAt: number;
  /** The JSON that the release printed, by command. */
  readonly listings: Readonly<Record<string, unknown>>;
}

const CREATE = "virtx vm create --memory 64MiB --cpu-model maximum --disk size=1MiB --name";

/** Shell functions that write and verify a pattern in the first disk of a VM: `put VM BLOCK BYTE`. */
export const PATTERNS = `
disk() { virsh domblklist "$(virtx vm get "$1" -o 'template={uuid}')" | grep -om1 '/vms/.*'; }
put() { qemu-io -f qcow2 -c "write -P $3 $(($2 * 64))k 64k" "$(disk "$1")"; }
has() { qemu-io -f qcow2 -r -c "read -P $3 $(($2 * 64))k 64k" "$(disk "$1")"; }
`;

const SETUP: readonly string[] = `
virtxd init --force --no-watchdog
until virtx host get virt1 -o template={lockid} | grep -v ^0; do sleep 2; done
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
virtx backup job set night --selector custom.team=red --schedule 2:30 --target far
virtx notify add ops smtp://127.0.0.1:9 --to ops@example.org --only ha_restart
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
];

/** Fields with prose, or with what the file system has allocated. */
const UNSTABLE: readonly string[] = ["why", "reason", "warnings", "physical"];

const FILES = "vms var/lib/virtxd etc/libvirt/qemu/*.xml run/virtxd/*.operations tmp/desk/*.token";

/** Sets up a host with the executable of a release, uses it, and writes its files to an archive. */
export async function recordState(executable: string, archive: string): Promise<StoredState> {
  await using lab = await TestLab.up({ hosts: 1, bare: true, sanlock: true });
  const host = lab.host();
  await host.install(executable, "/usr/local/bin/virtxd");
  const desk = await CliHost.set(LabCluster.running(lab));
  for (const line of SETUP) await desk.must(PATTERNS + line);
  await desk.shows("virtx ha status", /guarded.*stopped/);
  const listings: Record<string, unknown> = {};
  for (const line of LISTINGS) {
    listings[line] = JSON.parse(
      await desk.must(line),
      (key, value) => UNSTABLE.includes(key) ? undefined : value,
    );
  }
  await desk.must(
    "systemctl stop virtxd && sanlock client rem_lockspace -s $(sanlock client gets | cut -d' ' -f2)",
  );
  // The record of the machine is left out, as when a host moves to other hardware.
  await desk.must(`cd / && tar -czf /tmp/state --exclude machines ${FILES}`);
  await Deno.copyFile(await host.path("/tmp/state"), archive);
  return { hostUuid: host.record.uuid, recordedAt: Date.now(), listings };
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
        await host.install(archive, "/tmp/state");
        await host.exec(["tar", "-xzf", "/tmp/state", "--touch", "-C", "/"]);
      },
    }),
  );
  const env = skewedClock(recordedAt + 60_000 - Date.now());
  const desk = await CliHost.set(
    held.use(await LabCluster.start(lab, { env, args: ["--ha-cold-start", "0s"] })),
  );
  await untilJoined(desk.cluster);
  const clock = Object.entries(env).map(([name, value]) => `${name}='${value}'`).join(" ");
  const programs = ["virtx", "curl"].map((name) => `${name}() { env ${clock} ${name} "$@"; }`).join("\n");
  return (line) => desk.must(programs + PATTERNS + line);
}
