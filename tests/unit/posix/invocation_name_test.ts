// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../../scripts/command.ts";

const PLATFORM = new URL("../../../lib/posix/platform.ts", import.meta.url);
const PROGRAM = `import { invocationName } from "${PLATFORM}"; console.log(await invocationName());`;

Deno.test("invocationName returns argv[0] with and without FFI, unless a launcher has passed a name", async () => {
  const nameOf = (permissions: string, env: Record<string, string> = {}): Promise<string> =>
    must(["bash", "-c", `exec -a "/ä b/virtx" "$0" run --no-config ${permissions} -`, Deno.execPath()], {
      stdin: PROGRAM,
      env,
    });
  assert.equal(await nameOf("--allow-env --allow-read --allow-ffi"), "/ä b/virtx\n");
  assert.equal(await nameOf("--allow-env --allow-read"), "/ä b/virtx\n");
  assert.equal(await nameOf("--allow-env --allow-read --allow-ffi", { VIRTX_ARGV0: "passed" }), "passed\n");
});
