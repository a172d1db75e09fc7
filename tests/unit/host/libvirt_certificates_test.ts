// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { CertificateReloads } from "../../../lib/host/certificate_reloads.ts";
import { LibvirtCertificates } from "../../../lib/host/libvirt_certificates.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { revokeCertificates } from "../../../lib/pki/authority.ts";
import { CurrentCredentials } from "../../../lib/pki/current_credentials.ts";
import { LibvirtFiles } from "../../../lib/pki/libvirt_files.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { certifiedQemu, securedHost } from "../pki/support/credentials.ts";

Deno.test("libvirt gets the certificates of its host, and uses new ones when there are some", async () => {
  await using root = await TempDir.create();
  await Deno.mkdir(root.at("var/lib/libvirt/qemu"), { recursive: true });
  const { authority, credentials } = await securedHost();
  const held = new CurrentCredentials({ ...credentials, qemu: await certifiedQemu(authority) });
  const health = new Health();
  const certificates = new LibvirtCertificates({
    credentials: held,
    files: new LibvirtFiles(root.path),
    reloads: new CertificateReloads(root.at("reloads"), []),
    clock: Date.now,
    health,
    log: silentLogger,
  });
  let updates = 0;
  let failure: VirtxError | undefined;
  const libvirt = {
    updateCertificates() {
      updates++;
      return failure ? Promise.reject(failure) : Promise.resolve();
    },
  };

  assert.ok(await certificates.update(undefined)); // before libvirt runs
  assert.ok(await certificates.update(libvirt));
  assert.ok(await certificates.update(libvirt));
  assert.equal(updates, 1);

  held.replace({ ...(await securedHost({ authority })).credentials, qemu: held.current.qemu });
  failure = new VirtxError("refused", "libvirtd does not accept TLS connections");
  assert.equal(await certificates.update(libvirt), false);
  assert.equal(
    health.conditions[0]?.reason,
    "VMs cannot migrate to this host or from it: libvirtd does not accept TLS connections",
  );
  failure = undefined;
  assert.ok(await certificates.update(libvirt));
  assert.equal(updates, 3);
  assert.equal(health.conditions.length, 0);

  const path = root.at("etc/pki/qemu/server-key.pem");
  await Deno.remove(path);
  await Deno.writeTextFile(path, "an administrator's");
  assert.equal(await certificates.update(libvirt), false);
  assert.ok(health.conditions[0]?.reason.includes(path));

  // Its own new files are written meanwhile, and it has to read them later.
  held.replace({ ...(await securedHost({ authority })).credentials, qemu: held.current.qemu });
  assert.equal(await certificates.update(libvirt), false);
  await Deno.remove(path);
  assert.ok(await certificates.update(libvirt));
  assert.equal(updates, 4);
});

Deno.test("libvirt refuses removed hosts as soon as the list of their certificates is there", async () => {
  await using root = await TempDir.create();
  const { authority, credentials } = await securedHost();
  const held = new CurrentCredentials(credentials);
  const health = new Health();
  const certificates = new LibvirtCertificates({
    credentials: held,
    files: new LibvirtFiles(root.path),
    reloads: new CertificateReloads(root.at("reloads"), []),
    clock: Date.now,
    health,
    log: silentLogger,
  });
  let updates = 0;
  const libvirt = { updateCertificates: () => Promise.resolve(void updates++) };
  assert.ok(await certificates.update(libvirt));
  let lists = 0;
  const list = () => {
    lists++;
    return revokeCertificates(authority, [credentials.serial.toLowerCase()], Date.now());
  };
  const year = 365 * 86_400_000;
  held.revoke(new Map([["long ago", Date.now() - year]]));
  assert.ok(await certificates.refuseRemoved(libvirt, list));
  assert.equal(lists, 0);

  held.revoke(new Map([["virt2", Date.now()]]));
  const away = () => Promise.reject(new VirtxError("unavailable", '"virt1" is not active'));
  assert.equal(await certificates.refuseRemoved(libvirt, away), false);
  assert.match(
    health.conditions[0]?.reason ?? "",
    /may accept hosts that were removed: "virt1" is not active/,
  );
  for (const _ of ["new", "again"]) assert.ok(await certificates.refuseRemoved(libvirt, list));
  assert.equal(health.conditions.length, 0);
  assert.deepEqual([lists, updates], [1, 2]);
  const next = (await securedHost()).authority.certificate;
  held.replace({ ...held.current, trusted: held.current.trusted + next });
  assert.ok(await certificates.refuseRemoved(libvirt, list));
  assert.equal(lists, 2, "the lists are those of the authorities that are trusted now");
  for (const path of ["CA/cacrl.pem", "qemu/ca-crl.pem"]) {
    assert.match(await Deno.readTextFile(root.at(`etc/pki/${path}`)), /^-----BEGIN X509 CRL-----/);
  }
});

Deno.test("a restart of virtxd makes libvirt reload only if something has changed", async () => {
  await using root = await TempDir.create();
  await Deno.mkdir(root.at("var/lib/libvirt/qemu"), { recursive: true });
  const pidFile = root.at("libvirtd.pid");
  await Deno.writeTextFile(pidFile, "1");
  const { authority, credentials } = await securedHost();
  const held = new CurrentCredentials({ ...credentials, qemu: await certifiedQemu(authority) });
  const start = () =>
    new LibvirtCertificates({
      credentials: held,
      files: new LibvirtFiles(root.path),
      reloads: new CertificateReloads(root.at("reloads"), [pidFile]),
      clock: Date.now,
      health: new Health(),
      log: silentLogger,
    });
  const reloadsAtStart = async () => {
    let hasReloaded = false;
    assert.ok(await start().update({ updateCertificates: () => Promise.resolve(void (hasReloaded = true)) }));
    return hasReloaded;
  };
  assert.deepEqual([await reloadsAtStart(), await reloadsAtStart()], [true, false]);

  held.replace({ ...(await securedHost({ authority })).credentials, qemu: held.current.qemu });
  const refusing = { updateCertificates: () => Promise.reject(new VirtxError("refused", "no")) };
  assert.equal(await start().update(refusing), false);
  assert.deepEqual(
    [await reloadsAtStart(), await reloadsAtStart()],
    [true, false],
    "written, but not loaded",
  );

  await Deno.utime(pidFile, 1, 1);
  assert.deepEqual([await reloadsAtStart(), await reloadsAtStart()], [true, false], "another libvirtd");
  await Deno.remove(pidFile);
  assert.deepEqual([await reloadsAtStart(), await reloadsAtStart()], [true, true], "an unknown one");
});
