// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../scripts/command.ts";
import { allowNetworkAgent } from "../../scripts/lab/bare_host.ts";
import { storageOf } from "../../scripts/lab/state.ts";
import { ensureOnly } from "../../scripts/packages.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { installButtonGuest } from "../lab/support/button_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { Desk } from "./support/desk.ts";
import { commandsOf, follow } from "./support/procedures.ts";

const SMALL = "--memory 64MiB --cpu-model maximum";
const WITH_KEPT_DISK = `${SMALL} --disk size=1MiB --disk name=data,size=1MiB,keep=yes`;
/** What systemd does at a shutdown. */
const STOP_SERVICES = `systemctl stop virtxd serf
  while sanlock client shutdown -f 1 && sanlock client status; do sleep 1; done`;

Deno.test("the manual's procedures for a cluster work on a VM that has everything", async (t) => {
  const step = dependentSteps(t);
  await ensureOnly(silentProgress, ["rsync"]);
  await using lab = await TestLab.up({ hosts: 3, sites: 2, secure: true, watchdog: true });
  const [one, remote, three] = lab.lab.hosts.map((host) => new Desk(host));
  assert.ok(one && remote && three);
  // In the lab, /root is read-only and there is no hostnamed. Errors only show standard error.
  const on = (desk: Desk) => (command: string) =>
    desk.must(
      command.replace("/root/", "/var/tmp/").replace("hostnamectl set-hostname", "hostname").replace(
        /^virtx host drain.*/,
        "$& >&2",
      ),
    );

  for (const { host } of [one, remote, three]) await allowNetworkAgent(host);
  await remote.must("virtx network create office --bridge br0");
  await one.must("virtx network create office --bridge absent0 --bridge virt1=br0 --bridge virt3=br0");
  await one.must(/virtx remote add .*/.exec(await remote.must("virtx remote invite main"))?.[0] ?? "false");
  for (const desk of [one, three]) await desk.shows("virtxd doctor", /are healthy/);
  await installButtonGuest(three.host, "/vms/ds/web1.qcow2");
  const uuid = await three.must(`virtx vm create -q --name web1 --host virt3 ${SMALL} --tpm --net office \
    --disk path=/vms/ds/web1.qcow2,man=managed --start`);
  const write = (byte: number) =>
    three.must(`alias=$(virsh dumpxml ${uuid} --xpath //disk/alias | cut -d'"' -f2)
      for io in 'write -P ${byte} 1M 64k' flush; do
        virsh qemu-monitor-command ${uuid} --hmp "qemu-io -d /machine/peripheral/$alias/virtio-backend \\"$io\\""
      done`);
  const requireData = (desk: Desk, name: string, byte: number) =>
    desk.must(`disk=$(virsh domblklist $(virtx vm get ${name} -o 'template={uuid}') | grep -o '/vms/.*qcow2')
      qemu-io -rU -c 'read -P ${byte} 1M 64k' $disk`);
  /** A part of the endorsement certificate that includes its key. */
  const tpmIdentity = async ({ host }: Desk): Promise<Uint8Array> => {
    const state = await Deno.readFile(`${host.disk}/var/lib/libvirt/swtpm/${uuid}/tpm2/tpm2-00.permall`);
    const issuer = Buffer.from(state).indexOf("swtpm-localca");
    assert.ok(issuer > 0);
    return state.slice(issuer, issuer + 300);
  };
  const tpm = await tpmIdentity(three);
  await write(1);
  await three.must(`virtx snapshot create web1 before
    virtx ha enable web1
    virtx backup job set nightly --vm web1 --pool /vms --schedule '0 0 29 2 *'
    virtx backup job run nightly --wait`);
  await three.must("virtx vm replicate web1 --to virt2 --every 1d; virtx replica sync web1");
  await three.must(`virtx vm create --name db1 ${WITH_KEPT_DISK}; virtx vm delete db1 --storage --yes
    virtx vm create --name old1 ${SMALL} --disk size=1MiB; virtx vm delete old1 --storage --yes`);

  const requireCopies = async (byte: number): Promise<void> => {
    await three.must(`virtx backup job run nightly --wait; virtx backup verify web1
      virtx backup restore web1 --name copy${byte} --host $(hostname)`);
    await requireData(three, `copy${byte}`, byte);
    await three.must("virtx replica sync web1; virtx replica verify web1");
    assert.doesNotMatch(await three.must("virtx problem list -o json || true"), /replica_/);
    assert.match(await three.must("sanlock client status"), new RegExp(`^r .*${uuid}`, "m"));
  };
  const powerOff = async (desk: Desk): Promise<void> => {
    await desk.must(STOP_SERVICES);
    await desk.host.crash();
  };
  const bootBoth = async (): Promise<void> => {
    for (const { host } of [one, three]) await lab.lab.boot(host);
    for (const desk of [one, three]) {
      await desk.shows("virtx host list --state active -o name", /^virt1\nvirt3\n$/);
    }
    for (const desk of [one, three]) await desk.shows("virtxd doctor", /are healthy/);
  };

  await step("move /vms", async () => {
    const storage = storageOf(lab.lab.record, one.host.record);
    const copy = () =>
      follow(
        commandsOf("Move", 0),
        (command) =>
          must(["sh", "-c", command.replace("/mnt/old", storage).replace("/mnt/new", `${storage}.new`)]),
      );
    // Files may vanish during the first copy.
    await copy().catch((error) => assert.match(String(error), /exit code 24/));
    await write(2);
    await follow(commandsOf("Move", 1), on(one));
    await Promise.all([one, three].map(powerOff));
    await copy();
    await Deno.rename(storage, `${storage}.old`);
    await Deno.rename(`${storage}.new`, storage);
    await bootBoth();
    await follow(commandsOf("Move", 2), on(one));
    await requireData(three, "web1", 2);
  });

  await step("the trash and kept disks have moved along", async () => {
    await one.must("virtx trash restore old1");
    const [{ path }] = JSON.parse(await one.must("virtx storage kept -o json"));
    await one.must(`virtx vm create --name db1 ${WITH_KEPT_DISK}`);
    assert.ok((await one.must("virtx vm get db1 -o json")).includes(path));
  });

  await step("rename a host", async () => {
    await follow([0, 1].flatMap((block) => commandsOf("Rename", block)), on(three));
    await one.shows("virtx host list -o name", /^kvm3\nvirt1\n$/);
    const names = await three.must(
      "openssl x509 -in /var/lib/virtxd/pki/host.pem -noout -ext subjectAltName",
    );
    assert.deepEqual(names.match(/DNS:\w+/g), ["DNS:kvm3"]);
    for (const desk of [one, three]) await desk.shows("virtxd doctor", /are healthy/);
    await write(3);
    await requireCopies(3);
    assert.doesNotMatch(await one.must("virtx cluster status; virtx ca status; virtx lease list"), /virt3/);
  });

  await step("the VM then fails over with its data, TPM and snapshot", async () => {
    await three.host.crash();
    await one.shows("virtx host confirm-dead kvm3 --yes && echo accepted", /^accepted$/m);
    await one.shows(`virsh domstate ${uuid}`, /running/);
    await requireData(one, "web1", 3);
    assert.deepEqual(await tpmIdentity(one), tpm);
    await one.must("virtx snapshot revert web1 before --yes");
    await requireData(one, "web1", 1);
  });
});
