// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { diskElement } from "../../../lib/domain_xml/build_disks.ts";
import { printXml } from "../../../lib/domain_xml/xml/element.ts";
import { withPoolLogins } from "../../../lib/domain_xml/network_volumes.ts";
import { parseAllDisks } from "../../../lib/domain_xml/parse.ts";
import { readTree, withTree } from "../../../lib/domain_xml/copies/snapshots.ts";
import { reachesOut } from "../../../lib/domain_xml/checks/trust.ts";
import { heldDisks, writableDisks } from "../../../lib/domain_xml/writable_disks.ts";
import type { Extent } from "../../../lib/model/api.gen.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import {
  networkVolumeProblem,
  parsePoolKey,
  parsePoolUrl,
  poolUrl,
} from "../../../lib/model/network_pool.ts";
import { copyRanges } from "../../../lib/storage/range_copy.ts";
import { requireRolledBack } from "../../../lib/vm/changes/layered_disks.ts";
import { diskAt } from "../../support/shared_storage.ts";

const PATH = "rbd://vms/web.disk0", KEY = "AQBvaBFZAAAAABAA9VHgwCg3rWn8fMaX8KL01A==";
const PLACE = {
  position: 0,
  boot: undefined,
  iothread: undefined,
  alias: "ua-M_t_virtio__0",
  address: undefined,
};
const XML = `<domain><name>web</name><uuid>1</uuid><devices>${
  printXml(diskElement(diskAt(PATH), PLACE))
}</devices></domain>`;

Deno.test("the URL of a pool is read back, or refused without being quoted", async () => {
  assert.deepEqual(parsePoolUrl("rbd://client.virtx@a,10.0.0.2:3300,[fd00::3]/vms/"), {
    path: "rbd://vms",
    user: "virtx",
    servers: ["a", "10.0.0.2:3300", "[fd00::3]"],
  });
  assert.throws(() => parsePoolUrl(`rbd://virtx:${KEY}@a/vms`), {
    message: "The URL of a pool must not contain the key",
  });
  const part = fc.string({ unit: fc.constantFrom(..."aaab11.:,/@[]\n;= "), maxLength: 4 });
  await fc.assert(
    fc.property(part, part, part, (user, hosts, name) => {
      try {
        const pool = parsePoolUrl(`rbd://u${user}@h${hosts}/p${name}`);
        assert.deepEqual(parsePoolUrl(poolUrl(pool)), pool);
        assert.doesNotMatch(poolUrl(pool), /[\s;=]/); // these would be syntax in a ceph.conf
      } catch (error) {
        if (!(error instanceof VirtxError)) throw error;
      }
    }),
    { seed: 1, numRuns: 1_000 },
  );
});

Deno.test("a key comes alone or in a keyring", () => {
  const ring = `[client.virtx]\r\n\tkey = ${KEY}\r\n\tcaps mon = "profile rbd"\r\n`;
  for (const text of [KEY, `\ufeff${KEY}\r\n`, ring]) assert.equal(parsePoolKey(text), KEY);
  for (const text of ["", KEY.slice(1), `${KEY}\nmon_host = a`, ring + ring]) {
    assert.throws(() => parsePoolKey(text), { kind: "invalid" });
  }
});

Deno.test("no VM gets an internal image, a snapshot or a namespace", () => {
  assert.equal(networkVolumeProblem(PATH), undefined);
  for (const name of ["", "_image.a", "a@snap", "space/a", "a:conf=x", "a.qcow2"]) {
    assert.ok(networkVolumeProblem(`rbd://vms/${name}`), name);
  }
});

Deno.test("a volume gets the monitors of its pool, and a disk of another tool keeps its own", () => {
  const [first, second] = [parsePoolUrl("rbd://u@old/vms"), parsePoolUrl("rbd://v@a,[fd00::1]:3300/vms")];
  const xml = withPoolLogins(withPoolLogins(XML, [first]), [second]);
  assert.match(xml, /username=.v.[^]*<host name=.a.\/>\s*<host name=.fd00::1. port=.3300./);
  assert.doesNotMatch(xml, /old/);
  assert.equal(withPoolLogins(xml, [second]), xml);
  assert.deepEqual(writableDisks(xml), [PATH]);
  const foreign = xml.replace("virtxd-pool-", "theirs-");
  assert.equal(withPoolLogins(foreign, [first]), foreign);
  assert.equal(parseAllDisks(foreign)[0]?.path, "rbd:vms/web.disk0");
  assert.deepEqual([writableDisks(foreign), heldDisks(foreign)], [[], [PATH]]);
});

Deno.test("the key of a pool opens nothing outside it", () => {
  const findings = (xml: string) => reachesOut(xml, { emulators: [], allowsDevice: () => false });
  assert.deepEqual(findings(XML), []);
  for (
    const xml of [
      XML.replace("vms/web", "other/web"),
      XML.replace(/protocol=(.)rbd/, "protocol=$1http"),
      XML.replace(/<source[^]*<\/source>/, "<backingStore>$&</backingStore>"),
    ]
  ) {
    assert.deepEqual(findings(xml), ["<secret> of the cluster is for another disk"]);
  }
});

Deno.test("snapshots of volumes have a format of their own, and half a rollback bars the start", () => {
  const snapshot = {
    id: "0123abcd",
    name: "a",
    description: "",
    taken: 1,
    consistency: "off",
    layers: {},
    volumes: [PATH],
  } as const;
  const tree = { disks: {}, snapshots: [snapshot] }, xml = withTree(XML, tree);
  assert.match(xml, /format=.2/);
  assert.deepEqual(readTree(xml), tree);
  requireRolledBack(xml);
  assert.throws(() => requireRolledBack(withTree(XML, { ...tree, isReverting: true })), /not complete/);
});

Deno.test("an increment reads each changed cluster once, and no other", async () => {
  const extent = fc.record({ offset: fc.nat(2 ** 24), length: fc.integer({ min: 1, max: 2 ** 23 }) });
  const clusters = ({ offset, length }: Extent) =>
    Array.from({ length: ((offset + length - 1) >> 16) - (offset >> 16) + 1 }, (_, n) => (offset >> 16) + n);
  await fc.assert(
    fc.property(fc.array(extent), async (changes) => {
      const read: Extent[] = [],
        content = { file: "", format: "raw", bytes: 2 ** 25, physicalMiB: 0 } as const;
      await copyRanges(
        { copyRanges: (_, __, ranges) => Promise.resolve(void read.push(...ranges)) },
        content,
        "",
        ReadableStream.from([changes]),
      );
      assert.deepEqual(read.flatMap(clusters), [...new Set(changes.flatMap(clusters))].sort((a, b) => a - b));
    }),
    { seed: 1 },
  );
});
