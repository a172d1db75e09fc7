// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:tls";
import { updateTlsFiles } from "../../lib/libvirt/migration/tls_files.ts";
import { type Identity, knockWithTls } from "../../lib/libvirt/migration/tls_reach.ts";
import { foundAuthority } from "../../lib/pki/authority.ts";
import { GuestConsole } from "../../scripts/lab/guest_console.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { startLibvirtd } from "../../scripts/lab/services.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CLUSTER } from "../unit/pki/support/credentials.ts";
import { MigrationLab } from "./support/migration_lab.ts";
import type { SecuredHosts } from "./support/secured_hosts.ts";

const MIB = 2 ** 20;
const PATIENCE_MS = 60_000;
/** A text that is in the guest's memory many times: its first program, a shell script, has such lines. */
const MARKER = 'tell "guest';

Deno.test("a guest moves to a secured host, and to no other", async (t) => {
  const step = dependentSteps(t);
  await using lab = await MigrationLab.up({ secured: true });
  const { secured } = lab;
  assert.ok(secured);
  await step(
    "guests move both ways between secured hosts, and nobody on the network sees their memory",
    () => staysSecret(lab, secured),
  );
  await lab.comeBack();
  await step(
    "a guest stays where it is if a QEMU has no certificate, or that of another host or authority",
    () => isRefused(lab, secured),
  );
  await step(
    "certificates are renewed, also during a migration, which goes on",
    () => goesOn(lab, secured),
  );
  await lab.comeBack();
  await step(
    "a libvirt that insists on TLS refuses virsh without it, but no migration of virtxd",
    () => insistsOnTls(lab),
  );
  await step(
    "libvirt lets only hosts of its cluster in, and what is wrong with a certificate is told",
    () => letsOnlyMembersIn(lab, secured),
  );
});

/** A capture of a migration shows the guest's memory only if TLS is not used. */
async function staysSecret(lab: MigrationLab, secured: SecuredHosts): Promise<void> {
  const { source: one, target: two, guest } = lab;
  const moved = async (from: LabHost, to: LabHost, identity: Identity | undefined) => {
    const seen = await captured(one, two, async () => {
      assert.equal(await lab.migrateAs(identity, from, to), "completed");
    });
    assert.ok(seen.bytes > 10 * MIB, `${seen.bytes} bytes were captured`);
    return seen.markers;
  };

  assert.equal(await moved(one, two, secured.identityOf(one)), 0);
  assert.equal(await moved(two, one, secured.identityOf(two)), 0);
  assert.ok(await moved(one, two, undefined) > 0, "the capture would not see the memory of a guest");
  await using there = await GuestConsole.open(two, guest);
  await until("the guest to answer", async () => {
    await there.send("say still here");
    return await there.expect(/guest says: still here/, 5_000).catch(() => undefined);
  }, PATIENCE_MS);
}

/** A libvirt that insists on TLS refuses virsh without it, but no migration of virtxd. */
async function insistsOnTls(lab: MigrationLab): Promise<void> {
  const { source, target, guest } = lab;
  for (const host of [source, target]) {
    await host.exec(["tee", "--append", "/etc/libvirt/qemu.conf"], { stdin: "migrate_tls_force = 1\n" });
    await host.stopDaemon("libvirtd");
    await startLibvirtd(host); // a boot would write the settings anew
  }
  const there = `qemu+tls://${target.address}/system`;
  // Earlier versions of virtxd move a definition like the second of these.
  for (const how of ["--live", "--offline"]) {
    const { stderr } = await source.run(["virsh", "migrate", how, "--p2p", "--persistent", guest, there]);
    assert.match(stderr, /only with VIR_MIGRATE_TLS/, `${how}: ${stderr}`);
  }
  await until("virtxd to reach libvirt again", () => lab.hypervisor.connected || undefined, PATIENCE_MS);
  assert.equal(await lab.migrate(lab.options({})), "completed");
  const back = [guest, `qemu+tls://${source.address}/system`, `tcp://${source.address}`];
  const how = ["--live", "--tls", "--p2p", "--persistent", "--undefinesource"];
  await target.exec(["virsh", "migrate", ...how, ...back], { timeoutMs: 2 * PATIENCE_MS });
  await source.exec(["virsh", "destroy", guest]);
  assert.equal(await lab.migrate(lab.options()), "completed");
  assert.deepEqual(await lab.whereabouts(), ["virt2: shut off, 0 QEMU"]);
}

/** A guest stays where it is if a QEMU has no certificate, or that of another host or authority. */
async function isRefused(lab: MigrationLab, secured: SecuredHosts): Promise<void> {
  const { source, target } = lab;
  const good = [await secured.certify(source), await secured.certify(target)] as const;
  const stranger = await foundAuthority(CLUSTER, Date.now());
  const refused = async (what: string) => {
    await assert.rejects(lab.migrate({ address: target.address, live: {} }), { kind: "refused" }, what);
    const alone = async () => (await lab.whereabouts()).length === 1 || undefined;
    await until("the target to have nothing of the guest left", alone, PATIENCE_MS);
    assert.deepEqual(await lab.whereabouts(), ["virt1: running, 1 QEMU"], what);
  };

  await secured.deploy(target, { ...good[1], qemu: (await secured.certify(target, { as: source })).qemu });
  await refused("the target has the certificate of another host");
  await secured.deploy(target, { ...good[1], qemu: (await secured.certify(target, { age: 31 })).qemu });
  await refused("the target's certificate has expired");
  await secured.deploy(target, good[1]);

  // It trusts both authorities, so that it does not refuse its own certificate.
  const { qemu } = await secured.certify(source, { authority: stranger });
  await secured.deploy(source, {
    ...good[0],
    qemu: { ...qemu, trusted: good[0].qemu.trusted + qemu.trusted },
  });
  await refused("the source's certificate is of another authority");
  await secured.deploy(source, good[0]);
}

/** Certificates are renewed during a migration, which goes on. */
async function goesOn(lab: MigrationLab, secured: SecuredHosts): Promise<void> {
  const { source, target } = lab;
  const renewed = [[source, await secured.certify(source)], [target, await secured.certify(target)]] as const;
  const moving = lab.migrate({ address: target.address, live: { bandwidthMiBps: 2 } });
  await lab.progress(MIB);
  for (const [host, certified] of renewed) {
    await secured.deploy(host, certified);
    await updateTlsFiles(await host.path("/run/libvirt"));
  }
  const { memoryProcessed = 0 } = await lab.progress(MIB);
  await lab.progress(memoryProcessed + MIB);
  await source.exec(["virsh", "migrate-setspeed", lab.guest, "1000"]);
  assert.equal(await moving, "completed");
  assert.deepEqual(await lab.whereabouts(), ["virt2: running, 1 QEMU"]);
  assert.notEqual(await servedSerial(target, secured.identityOf(source)), secured.identityOf(target).serial);
}

/** Libvirt lets only hosts of its cluster in, and what is wrong with a certificate is told. */
async function letsOnlyMembersIn({ source, target }: MigrationLab, secured: SecuredHosts): Promise<void> {
  const { address } = target;
  const own = secured.identityOf(source);
  const stranger = await foundAuthority(CLUSTER, Date.now());
  const knocks = async (identity: Identity, message?: RegExp) => {
    const knocking = knockWithTls(address, identity);
    await (message ? assert.rejects(knocking, { kind: "unreachable", message }) : knocking);
  };

  await knocks(own);
  const foreign = await secured.certify(source, { authority: stranger });
  await knocks({ ...foreign.host, trusted: own.trusted }, /refuses this host's certificate; is the clock/);
  const expired = await secured.certify(source, { age: 31 });
  await knocks(expired.host, /refuses this host's certificate, which expired on/);
  await knocks({ ...own, ...expired.qemu, trusted: own.trusted }, /refuses this host's certificate/);
  const fresh = await secured.certify(source);
  await knocks({ ...own, ...fresh.qemu, trusted: own.trusted }, /refuses this host's certificate/);
  using nobody = await Deno.connectTls({ hostname: address, port: 16_514, caCerts: [own.trusted] });
  await assert.rejects(nobody.read(new Uint8Array(1)), "no certificate");

  const problems: [flaws: Parameters<typeof secured.certify>[1], message: RegExp][] = [
    [{ age: 31 }, /whose certificate expired on/],
    [{ age: -2 }, /is not valid before .* clock/],
    [{ as: source }, /not for this address/],
    [{ authority: stranger }, /not for this address, or of a CA/],
  ];
  for (const [flaws, message] of problems) {
    // libvirt refuses to load what is not valid, but it starts with it.
    await secured.install(target, await secured.certify(target, flaws));
    await knocks(own, message);
  }
  await secured.deploy(target, await secured.certify(target));
  await updateTlsFiles(await target.path("/run/libvirt"));
  await knocks(own);
  await target.stopDaemon("libvirtd");
  await knocks(own, /nothing listens .*libvirtd-tls\.socket/);
}

/** The serial number of the certificate with which the libvirt of a host answers. */
async function servedSerial(
  { address: host }: LabHost,
  { trusted, certificate, key }: Identity,
): Promise<string> {
  const socket = connect({ host, port: 16_514, ca: trusted, cert: certificate, key });
  await once(socket, "secureConnect");
  const serial = socket.getPeerX509Certificate()?.serialNumber ?? "";
  socket.destroy();
  return serial.toUpperCase();
}

/** How much a host sends and receives during a task, and how often a guest's memory is seen in it. */
async function captured(
  host: LabHost,
  peer: LabHost,
  task: () => Promise<unknown>,
): Promise<{ readonly bytes: number; readonly markers: number }> {
  const file = "/var/tmp/capture";
  const tcpdump = ["tcpdump", "-Z", "root", "-i", "eth0", "-s", "0", "-B", "262144", "-U", "-w", file, "ip"];
  {
    await using capture = await HostProcess.spawn(host, tcpdump);
    await until("tcpdump to listen", () => capture.output.includes("listening on") || undefined, PATIENCE_MS);
    await task();
    // On a busy machine tcpdump lags, and SIGINT would discard what it has not read.
    const isWritten = `echo end-of-capture >/dev/udp/${peer.address}/9; grep -qF end-of-capture ${file}`;
    await until(
      "tcpdump to catch up",
      async () => (await host.run(["bash", "-c", isWritten])).code === 0 || undefined,
      PATIENCE_MS,
      500,
    );
    capture.kill("SIGINT");
    await capture.status;
  }
  const path = `${host.disk}${file}`;
  const { size: bytes } = await Deno.stat(path);
  const { stdout } = await host.run(["grep", "--text", "--only-matching", "--fixed-strings", MARKER, file]);
  await Deno.remove(path);
  return { bytes, markers: stdout.split("\n").length - 1 };
}
