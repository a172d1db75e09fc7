// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { KernelGuest } from "../../scripts/kernel_guest/guest.ts";
import { ROOT } from "../../scripts/paths.ts";

Deno.test("with Debian's kernel, LUNs are fenced, wiped, and reached by open-iscsi", async () => {
  await using guest = await KernelGuest.boot({
    name: "luns",
    packages: ["open-iscsi", "lvm2"],
    memoryMiB: 1_200,
  });
  const { stdout: info } = await new Deno.Command(Deno.execPath(), { args: ["info", "--json"] }).output();
  const { denoDir } = JSON.parse(new TextDecoder().decode(info));
  const { code, stdout, stderr } = await guest.run(
    `cd '${ROOT}' && NO_COLOR=1 DENO_DIR='${denoDir}' '${Deno.execPath()}' ` +
      "test --allow-all --no-check --cached-only tests/long/support/kernel_luns.ts",
  );
  assert.equal(code, 0, stdout + stderr);
});
