// SPDX-License-Identifier: GPL-2.0-or-later
import { must, run } from "../command.ts";
import { exists } from "../files.ts";
import { ROOT } from "../paths.ts";

const VERSION = "1.11.5";
const PREFIX = `${ROOT}/.lab/cache/opentofu-${VERSION}`;

/** Whether OpenTofu is there, or can be installed. Neither Debian 12 nor npm has it. */
export async function canGetTofu(): Promise<boolean> {
  return Boolean(Deno.env.get("VIRTX_TEST_TOFU")) || await exists(`${PREFIX}/bin/tofu`) ||
    (await run(["sh", "-c", "command -v micromamba"])).code === 0;
}

/** The program in VIRTX_TEST_TOFU, which may be Terraform. Otherwise micromamba installs OpenTofu, once. */
export async function tofuProgram(): Promise<string> {
  const chosen = Deno.env.get("VIRTX_TEST_TOFU");
  if (chosen) return chosen;
  if (!await exists(`${PREFIX}/bin/tofu`)) {
    const install = ["micromamba", "create", "-y", "-p", PREFIX, "-c", "conda-forge", `opentofu=${VERSION}`];
    await must(install, { timeoutMs: 600_000 }).catch((cause) => {
      throw new Error("Cannot install OpenTofu: install micromamba, or set VIRTX_TEST_TOFU", { cause });
    });
  }
  return `${PREFIX}/bin/tofu`;
}
