// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import * as fc from "fast-check";
import { diskRef } from "../../../lib/model/storage/disk_ref.ts";

const LIB = new URL("../../../lib/", import.meta.url);

/** Ways to find the kind of a disk behind the back of its traits. */
const KIND_TESTS = [
  /\b(isIscsi|isVolume|isValidVolume|locateDisk|DEVICES_ROOT|GROUP_PREFIX)\b/,
  /\b(isBelow|startsWith)\([^;]*?IMAGES_ROOT\b[^;,]*?\)/,
  /\b(isBelow\([^()]*, |startsWith\()["`](\/["`]|\/dev|\/vms|(iscsi|rbd|nbd):|\w+:\/\/)/,
  /\bdiskRef\([^()]*\)\.kind\b|\bkind\b[^;=]*\} = diskRef\(/,
];

Deno.test("vm/, ha/ and scheduler/ ask for traits, and never test the kind of a path", () => {
  const found = readdirSync(LIB, { recursive: true, encoding: "utf8" })
    .filter((name) => /^(vm|ha|scheduler)\/.*\.ts$/.test(name))
    .flatMap((name) => {
      const source = Deno.readTextFileSync(new URL(name, LIB));
      return KIND_TESTS.flatMap((test) => test.exec(source)?.[0] ?? []).map((text) => `${name}: ${text}`);
    });
  assert.deepEqual(found, [], "use diskRef or supports of model/storage/disk_ref.ts:\n" + found.join("\n"));
});

Deno.test("the beginning of a path decides its kind", async () => {
  const cases = [
    ["/vms/ds/", "file", true],
    ["/vms/ds2", "hostFile", false],
    ["/dev/sd", "lun", false],
    ["/dev/disk/by-id/", "lun", true],
    ["/dev/virtxd.", "lvm", true],
    ["/devices", "hostFile", false],
    ["iscsi://", "iscsi", true],
    ["rbd://", "rbd", true],
    ["rbd:pool/", "foreign", false],
    ["nbd:", "foreign", false],
  ] as const;
  await fc.assert(
    fc.property(fc.constantFrom(...cases), fc.string(), ([prefix, kind, isCommon], rest) => {
      const ref = diskRef(prefix + rest);
      assert.deepEqual([ref.kind, ref.isCommon], [kind, isCommon]);
      if (kind === "foreign" || kind === "hostFile") assert.deepEqual(ref.can, []);
    }),
    { seed: 1 },
  );
});
