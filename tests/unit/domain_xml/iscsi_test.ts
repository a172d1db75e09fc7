// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { iscsiDisks, withLogins } from "../../../lib/domain_xml/devices/iscsi.ts";
import { buildDomainXml, parseDomainXml } from "../../../lib/domain_xml/mod.ts";
import { reachesOut } from "../../../lib/domain_xml/checks/trust.ts";
import { mayName, writableDisks } from "../../../lib/domain_xml/writable_disks.ts";
import { chapUsage } from "../../../lib/model/access/chap_usage.ts";
import { validateVmdef } from "../../../lib/model/definition/validate.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const PATH = "iscsi://[fd00::5]:3261/iqn.2026-01.test:disks/3";
const CONTEXT = {
  arch: "x86_64",
  domainType: "qemu",
  libvirtVersion: 9_000_000,
  capabilities: undefined,
} as const;
const XML = buildDomainXml(crypto.randomUUID(), { ...SMALL_VMDEF, osdisk: disk(PATH) }, CONTEXT);
const CHAP = { secret: "san", user: "vms", usage: "virtxd-chap-1" };
const ONE = { initiator: "iqn.2026-01.test:one", chap: () => CHAP };

Deno.test("an iSCSI disk is read back as it was written, and counts as the VM's", () => {
  for (const xml of [XML, withLogins(XML, ONE)]) {
    assert.equal(parseDomainXml(xml).def.osdisk.path, PATH);
    assert.deepEqual([writableDisks(xml), mayName(xml, PATH)], [[PATH], true]);
  }
});

Deno.test("a disk gets the login of its host, and loses a secret that is not for its portal", () => {
  const onOne = withLogins(XML, ONE);
  assert.match(onOne, /<auth username="vms">/);
  assert.equal(withLogins(onOne, ONE), onOne);
  assert.match(
    reachesOut(onOne, { emulators: [], allowsDevice: () => true }).join(),
    /<secret> of the cluster/,
  );
  const onTwo = withLogins(onOne, { initiator: "iqn.2026-01.test:two", chap: () => undefined });
  assert.deepEqual(iscsiDisks(onTwo), [{ path: PATH, isOwn: true, initiator: "iqn.2026-01.test:two" }]);
  assert.doesNotMatch(onTwo, /<auth/);
});

Deno.test("a definition from outside may only name a secret of the cluster for the disk that it is for", () => {
  const usage = chapUsage({ portal: "[fd00::5]:3261", target: "iqn.2026-01.test:disks" });
  const found = (xml: string) => reachesOut(xml, { emulators: [], allowsDevice: () => true }).join();
  const started = withLogins(XML, { ...ONE, chap: () => ({ ...CHAP, usage }) });
  assert.equal(found(started), ""); // as the trash has it
  // libvirt gives the secret to QEMU whatever its type is, and QEMU sends it in the clear.
  const web = `<backingStore type="network"><source protocol="http" name="/x"><host name="thief"/>
    <auth username="u"><secret type="ceph" usage="${usage}"/></auth></source></backingStore></disk>`;
  const thefts = [
    XML.replace("</disk>", web),
    started.replace("fd00::5", "fd00::6"),
    started.replace("</source>", '<host name="thief"/></source>'),
    started.replace('protocol="iscsi"', 'protocol="http"'),
  ];
  for (const xml of thefts) assert.match(found(xml), /<secret> of the cluster/, xml);
});

Deno.test("the iSCSI disks of other tools keep their login, and are the VM's all the same", () => {
  const foreign = [
    XML.replace(/<alias name="ua-[^>]*>/, ""),
    withLogins(XML, ONE).replace(CHAP.usage, "san"),
  ];
  for (const xml of foreign) {
    assert.equal(withLogins(xml, { ...ONE, initiator: "iqn.2026-01.test:two" }), xml);
    assert.equal(parseDomainXml(xml).def.osdisk.path, "iscsi:iqn.2026-01.test:disks/3");
    assert.deepEqual(writableDisks(xml), [PATH]);
  }
});

Deno.test("the path has one portal and no credentials, and virtxd does not manage the disk", () => {
  const problem = (path: string, more = {}) =>
    validateVmdef({ ...SMALL_VMDEF, osdisk: disk(path, more) }).map(({ message }) => message).join();
  assert.equal(problem(PATH), "");
  assert.match(problem("iscsi://a,b/iqn.x/1"), /must have one portal/);
  assert.match(problem("iscsi://u%p@a/iqn.x/1"), /must not contain a user/);
  for (
    const path of ["iscsi://a/iqn.x", "iscsi://a:0/iqn.x/1", "iscsi://a/iqn.'/1", "iscsi://a/iqn.x/65536"]
  ) {
    assert.match(problem(path), /must be iscsi:/, path);
  }
  assert.match(problem(PATH, { man: 1 }), /must be unmanaged/);
});
