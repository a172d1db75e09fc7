// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../../lib/model/error.ts";
import { sparsifyAll } from "../../../lib/vm/sparsify.ts";

Deno.test("sparsify skips a volume in use, and measures the others before and after", async () => {
  const [open, idle, broken] = ["rbd://ceph/open", "rbd://ceph/idle", "rbd://ceph/broken"] as const;
  const measured: string[] = [];
  const warnings: string[] = [];
  let physicalMiB = 64;
  const pool = {
    content(path: string) {
      measured.push(path);
      return { physicalMiB };
    },
    sparsify(path: string) {
      if (path !== idle) throw new VirtxError(path === open ? "disk_in_use" : "storage", "refused");
      physicalMiB = 4;
    },
    snapshots: { list: () => [] },
  };
  const { signal } = new AbortController();
  const control = { signal, follow() {}, warn: (text: unknown) => warnings.push(String(text)) };
  const sparsify = (...paths: string[]): Promise<number> =>
    sparsifyAll(
      { disks: { native: () => pool } } as never,
      paths,
      control as never,
      new AbortController().signal,
    );
  assert.equal(await sparsify(open, idle), 60);
  assert.deepEqual(measured, [open, idle, idle]);
  assert.deepEqual(warnings, [`skipped: disk "${open}" is in use: refused`]);
  await assert.rejects(sparsify(broken), { code: "storage" });
});
