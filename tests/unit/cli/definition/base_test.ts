// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withBase } from "../../../../lib/cli/definition/base.ts";

Deno.test("a file's disks amend those of its preset by name or in order, and the others follow", async () => {
  const disksOf = async (disk: readonly string[], disks: readonly unknown[]) => {
    const library = {
      preset: () => Promise.resolve({ disk, image: "os" }),
      images: () => assert.fail(),
      poolPath: (name: string) => Promise.resolve(`/vms/ds/${name}`),
      userData: () => assert.fail(),
    };
    return Object(await withBase({ preset: "p", disks }, "a", library, true)).disks;
  };
  assert.deepEqual(await disksOf(["1G,pool=fast"], ["/vms/ds/old.raw", { size: "2G" }, { size: "3G" }]), [
    { image: "os", size: "2G", pool: "/vms/ds/fast" },
    "/vms/ds/old.raw",
    { size: "3G" },
  ]);
  const own = [{ name: "logs", size: "4G" }, { name: "data", size: "3G" }];
  assert.deepEqual(await disksOf(["1G,name=root", "2G,name=data"], own), [
    { image: "os", name: "root", size: "1G" },
    { name: "data", size: "3G" },
    { name: "logs", size: "4G" },
  ]);
});
