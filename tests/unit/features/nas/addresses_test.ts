// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { explainRefusal } from "../../../../lib/features/nas/server/refusals.ts";
import { mountMessageIn, nfsUnit, OPTIONS, parseNfsUnit } from "../../../../lib/features/nas/server/units.ts";
import {
  defaultPoolName,
  directoriesOverlap,
  looksLikeShare,
  type NfsExport,
  nfsSource,
  parseNfsExport,
} from "../../../../lib/model/storage/nfs_export.ts";
import { mountPointProblem } from "../../../../lib/model/storage/pool.ts";

function parsed(text: string): NfsExport {
  const share = parseNfsExport(text);
  return typeof share === "string" ? assert.fail(`${text} ${share}`) : share;
}

Deno.test("parseNfsExport takes the usual spellings, and each has a pool name", () => {
  for (
    const [text, source, name] of [
      ["NAS.local:/volume1/backups/", "nas.local:/volume1/backups", "backups"],
      ["nfs://10.0.0.5//mnt/tank/My VMs", "10.0.0.5:/mnt/tank/My VMs", "My-VMs"],
      ["nfs://nas:/ci", "nas:/ci", "nas"],
      ["[fd00::1]:/", "[fd00::1]:/", "nas"],
    ] as const
  ) {
    assert.ok(looksLikeShare(text));
    assert.deepEqual([nfsSource(parsed(text)), defaultPoolName(parsed(text))], [source, name]);
  }
});

Deno.test("parseNfsExport says what is wrong with other addresses", () => {
  for (
    const [text, why] of [
      ["\\\\nas\\backups", /SMB/],
      ["smb://nas/backups", /SMB/],
      ["nas", /a server and a directory/],
      ["-o:/x", /host name/],
      ["nfs://root@nas/x", /without a user or port/],
      ["nfs://nas:2050/x", /without a user or port/],
      ["nas:/a/../b", /plain directory/],
      ["nas:/a\nOptions=soft", /plain directory/],
      ["nas:/%h", /plain directory/],
    ] as const
  ) assert.match(String(parseNfsExport(text)), why, text);
  for (const other of ["fast", "/vms/ds/a:/b", "rbd://virtx@mon/vms", "iscsi://a/b/0"]) {
    assert.equal(looksLikeShare(other), false, other);
  }
});

Deno.test("an accepted address stays one value of its unit, and has a valid mount point", async () => {
  const characters = fc.constantFrom(..."ab1./:[]-_ ,=%$\\\"'#;\n\r\u2028é");
  const part = fc.string({ unit: fc.oneof(fc.constantFrom(..."ab/"), characters), maxLength: 6 });
  await fc.assert(
    fc.property(fc.constantFrom("nas:/", "nfs://nas/", ""), part, (start, rest) => {
      const share = parseNfsExport(start + rest);
      if (typeof share === "string") return;
      const mount = { path: `/vms/ds/${defaultPoolName(share)}`, source: nfsSource(share), options: OPTIONS };
      assert.deepEqual(parseNfsExport(mount.source), share);
      assert.deepEqual(parseNfsUnit(nfsUnit(mount)), mount);
      assert.doesNotMatch(mount.source, /^-|[%$\\"'\n\r]| $/);
      assert.equal(mountPointProblem(mount.path), undefined);
    }),
    { numRuns: 2_000 },
  );
});

Deno.test("mountPointProblem allows only plain names directly below /vms/ds", () => {
  for (const path of ["/etc", "/vms/ds", "/vms/ds/..", "/vms/ds/a/b", "/vms/ds/.virtxd", "/vms/ds/nvram"]) {
    assert.ok(mountPointProblem(path), path);
  }
});

Deno.test("parseNfsUnit does not take an administrator's unit for ours", () => {
  const unit = nfsUnit({ path: "/vms/ds/a", source: "nas:/a", options: OPTIONS });
  assert.equal(parseNfsUnit(unit.replace(/^#.*\n/, "")), undefined);
});

Deno.test("directoriesOverlap finds a directory inside another, but not one with a longer name", () => {
  const overlap = (a: string, b: string): boolean => directoriesOverlap(parsed(`n:${a}`), parsed(`n:${b}`));
  assert.deepEqual([overlap("/a", "/a"), overlap("/a/b", "/a"), overlap("/", "/a")], [true, true, true]);
  assert.equal(overlap("/a", "/ab"), false);
});

Deno.test("a server without NFS 4 is recognised in the journal", () => {
  const journal = "2027-01-05T04:00:00 virt1 mount[812]: mount.nfs: Protocol not supported\n" +
    "2027-01-05T04:00:00 virt1 systemd[1]: vms-ds-a.mount: Mount process exited, code=exited, status=32/n/a\n";
  assert.match(
    explainRefusal(mountMessageIn(journal) ?? "", parsed("nas:/a"), "10.0.0.1"),
    /turn on NFS 4\.1/,
  );
});

Deno.test("a failure of systemd is not blamed on the server's exports", () => {
  const explain = (message: string) => explainRefusal(message, parsed("nas:/a"), "10.0.0.1");
  const ofServer = [
    "mounting nas:/a failed, reason given by server: No such file or directory",
    "access denied by server while mounting nas:/a",
    "Operation not permitted for nas:/a on /vms/ds/a",
  ];
  for (const message of ofServer) assert.match(explain(message), /does not export/);
  const ofSystemd = [
    "Failed to connect to bus: No such file or directory",
    "Failed to start vms-ds-a.mount: Access denied",
  ];
  for (const message of ofSystemd) assert.equal(explain(message), message);
});
