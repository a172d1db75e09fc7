// SPDX-License-Identifier: GPL-2.0-or-later
import { run } from "../command.ts";
import { condaProgram } from "./conda.ts";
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
  return await condaProgram("opentofu", VERSION, "tofu").catch((cause) => {
    throw new Error("Cannot install OpenTofu: install micromamba, or set VIRTX_TEST_TOFU", { cause });
  });
}
