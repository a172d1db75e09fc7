// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `install.ts STACK`: runs in a new Debian, and installs that stack's QEMU and libvirt and the lab's
 * packages.
 */
import { must } from "../command.ts";
import { ensurePackages } from "../packages.ts";
import { printedProgress } from "../progress.ts";
import { reshapeAsRhel } from "./modular.ts";
import { stackNamed } from "./stacks.ts";

const { suite, backports, isModular } = stackNamed(Deno.args[0] ?? "");
if (backports.length > 0) {
  const install = ["apt-get", "--yes", "--no-install-recommends", "--target-release", suite, "install"];
  await must([...install, ...backports], {
    env: { DEBIAN_FRONTEND: "noninteractive" },
    timeoutMs: 30 * 60_000,
  });
}
await ensurePackages(printedProgress, ["git"]);
if (isModular) await reshapeAsRhel(printedProgress);
await must(["apt-get", "clean"]);
