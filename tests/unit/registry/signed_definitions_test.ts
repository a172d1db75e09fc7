// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { reachesOut } from "../../../lib/domain_xml/checks/trust.ts";
import { parseSummary } from "../../../lib/domain_xml/summary.ts";
import type { RecordSeal } from "../../../lib/registry/record_seal.ts";
import { Registry } from "../../../lib/registry/registry.ts";
import { localTree } from "../../support/local_tree.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { SealedHosts } from "./support/sealed_hosts.ts";

const [ONE, TWO, VM, OTHER] = [1, 2, 3, 4].map(numberedUuid) as [string, string, string, string];
const XML = `<domain type='kvm'>\n  <name>ä</name><uuid>${VM}</uuid>\n</domain>\n`;

function registryOf(storage: TempDir, hostUuid: string, seal?: RecordSeal): Registry {
  return new Registry({ tree: localTree(storage.path), hostUuid, seal });
}

/** Why a registry does not trust the only definition of a VM. "" if it does. */
async function flawOf(registry: Registry, vm = VM): Promise<string> {
  const [recorded, ...others] = await registry.everywhere(vm);
  assert.ok(recorded?.verdict && others.length === 0);
  return recorded.verdict.flaw ?? "";
}

Deno.test("a definition that a host has signed is trusted by the others, and the same to all who read it", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE, { certified: Date.now() - 60 * 86_400_000 }); // that has expired
  await using two = await hosts.start(TWO);
  const registry = registryOf(storage, ONE, one.seal);
  await registry.write(VM, XML);
  const [recorded] = await registryOf(storage, TWO, two.seal).everywhere(VM);
  assert.deepEqual([recorded?.xml, recorded?.verdict], [XML, { signer: ONE }]);
  assert.equal(await registryOf(storage, TWO).read(VM), undefined);
  assert.equal(await registryOf(storage, ONE).read(VM), XML, "also where nothing is secured");

  const file = await Deno.readTextFile(storage.at(`xml/${ONE}/${VM}.xml`));
  assert.ok(file.startsWith(`${XML}<!-- virtx-signature `));
  assert.equal(parseSummary(file).uuid, VM, "earlier versions read the whole file");
  assert.deepEqual(reachesOut(file, { emulators: [], allowsDevice: () => false }), []);
});

Deno.test("what a removed host has signed is not trusted, nor refused, and makes no other definition old", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using gone = await hosts.start(ONE, { clock: () => 5_000 });
  await using two = await hosts.start(TWO, { clock: () => 1_000 });
  const registry = registryOf(storage, TWO, two.seal);
  await registry.write(VM, XML);
  two.credentials.revoke(new Map([[ONE, Date.now() + 60_000]]));
  await registryOf(storage, ONE, gone.seal).write(VM, XML);
  const found = await registry.everywhere(VM);
  assert.deepEqual(
    Object.fromEntries(found.map(({ host, verdict }) => [host, verdict])),
    { [ONE]: undefined, [TWO]: { signer: TWO } },
  );
});

Deno.test("a definition that no host of the cluster has signed as it is, is not trusted", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using strangers = await SealedHosts.create();
  await using one = await hosts.start(ONE);
  await using two = await hosts.start(TWO);
  await using stranger = await strangers.start(ONE);
  const registry = registryOf(storage, TWO, two.seal);
  const path = storage.at(`xml/${ONE}/${VM}.xml`);
  await registryOf(storage, ONE, one.seal).write(VM, XML);
  const signed = await Deno.readTextFile(path);
  assert.equal(await flawOf(registry), "");

  const forgeries: readonly (readonly [content: string, flaw: RegExp])[] = [
    [XML, /^is not signed/],
    [signed.replace("ä", "b"), /^is not what a host .* has signed/],
    [signed.replace(/signature \d/, "signature 9"), /^is not what/],
    [signed.replace(/signature .*/, "signature 1 AAAA x -->"), /^is not what/],
    [signed.replace(/signature (\d+) \S+/, "signature $1 AAAA"), /^is not what/],
    [signed + XML, /^is not signed/],
  ];
  for (const [content, flaw] of forgeries) {
    await Deno.writeTextFile(path, content);
    assert.match(await flawOf(registry), flaw, content);
  }
  await registryOf(storage, ONE, stranger.seal).write(VM, XML);
  assert.match(await flawOf(registry), /^is not what/, "signed in another cluster");
  await Deno.remove(path);
  await Deno.writeTextFile(storage.at(`xml/${ONE}/${OTHER}.xml`), signed);
  assert.match(await flawOf(registry, OTHER), /^is not what/, "signed for another VM");
});

Deno.test("an older definition that somebody puts back is noticed, also after a restart", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE);
  const path = storage.at(`xml/${ONE}/${VM}.xml`);
  const registry = registryOf(storage, ONE, one.seal);
  await registry.write(VM, XML);
  const old = await Deno.readTextFile(path);
  await registry.write(VM, XML.replace("ä", "b"));
  {
    await using two = await hosts.start(TWO);
    const theirs = registryOf(storage, TWO, two.seal);
    assert.equal(await flawOf(theirs), "");
    await Deno.writeTextFile(path, old);
    assert.match(await flawOf(theirs), /^is older/);
  }
  await using two = await hosts.start(TWO);
  assert.match(await flawOf(registryOf(storage, TWO, two.seal)), /^is older/);
  assert.match(await flawOf(registry), /^is older/, "its host knows it as well");
  // Of two copies the newer one counts, even for a host that has seen neither.
  await registry.write(VM, XML);
  await registryOf(storage, TWO).write(VM, "");
  await Deno.writeTextFile(storage.at(`xml/${TWO}/${VM}.xml`), old);
  await using third = await hosts.start(OTHER);
  const found = await registryOf(storage, OTHER, third.seal).everywhere(VM);
  assert.deepEqual(
    Object.fromEntries(found.map(({ host, verdict }) => [host, verdict?.flaw === undefined])),
    { [ONE]: true, [TWO]: false },
  );
});

Deno.test("a VM that has moved is signed by its new host, whose clock may be behind", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE, { clock: () => 5_000 });
  await using two = await hosts.start(TWO, { clock: () => 1_000 });
  const [from, to] = [registryOf(storage, ONE, one.seal), registryOf(storage, TWO, two.seal)];
  await from.write(VM, XML);
  assert.deepEqual(await from.readOwn(VM), { xml: XML, isSigned: true });
  await from.handOver(VM, TWO);
  assert.deepEqual(await to.readOwn(VM), { xml: XML, isSigned: false });
  await to.write(VM, XML);
  assert.deepEqual(await to.readOwn(VM), { xml: XML, isSigned: true });
  assert.equal(await flawOf(from), "");
});

Deno.test("the first definition of a VM that arrives before its file is newer than that", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE, { clock: () => 5_000 });
  await using two = await hosts.start(TWO, { clock: () => 1_000 });
  const [from, to] = [registryOf(storage, ONE, one.seal), registryOf(storage, TWO, two.seal)];
  await from.write(VM, XML);
  assert.equal(await to.readOwn(VM), undefined);
  await to.write(VM, XML);
  await from.handOver(VM, TWO);
  assert.equal(await flawOf(from), "");
});

Deno.test("a VM whose number is as high as can be is still signed", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE, { clock: () => 999_999_999_999_999 });
  const registry = registryOf(storage, ONE, one.seal);
  for (const xml of [XML, XML.replace("ä", "b")]) {
    await registry.write(VM, xml);
    assert.equal(await flawOf(registry), "");
  }
});

Deno.test("while hosts of earlier versions write definitions, those without a signature are no forgeries", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  let isRequired = false;
  await using one = await hosts.start(ONE, { isRequired: () => isRequired });
  const registry = registryOf(storage, ONE, one.seal);
  await registryOf(storage, TWO).write(VM, XML);
  const path = storage.at(`xml/${TWO}/${VM}.xml`);
  for (
    const [end, flaw] of [["", /^is not signed/], ["<!-- virtx-signature x -->\n", /^is not what/]] as const
  ) {
    await Deno.writeTextFile(path, XML + end);
    isRequired = false;
    assert.deepEqual((await registry.everywhere(VM)).map(({ verdict }) => verdict), [undefined]);
    isRequired = true;
    assert.match(await flawOf(registry), flaw);
  }
});

Deno.test("what is recorded without being trusted stays without a signature", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE);
  const registry = registryOf(storage, ONE, one.seal);
  await registry.write(VM, XML);
  await registry.write(VM, XML, { isTrusted: false });
  assert.match(await flawOf(registry), /^is not signed/);
});
