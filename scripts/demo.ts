// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The demo: builds virtxd, makes three lab hosts a cluster, and takes a VM through a launch, a live
 * migration, a snapshot, a backup and restore, and a failover.
 *
 *     deno task demo           ends by itself and leaves nothing running
 *     deno task demo --keep    leaves the lab with the running VM
 */
import { buildAll, heading } from "./demo/demo_lab.ts";
import { ensureDemoPackages } from "./packages.ts";
import { print, printedProgress as progress } from "./progress.ts";
import { handingBack, runAsRoot } from "./root.ts";

/** Builds what the demo needs. Its files stay the user's, also if sudo runs this and it fails. */
async function prepare(): Promise<void> {
  await using _files = handingBack();
  heading("Preparing");
  await buildAll();
}

/** Runs the steps that need no privileges, then the others as root. */
async function main(args: readonly string[]): Promise<number> {
  const unknown = args.find((arg) => arg !== "--keep");
  if (unknown !== undefined) {
    print(`Usage: deno task demo [--keep]\n`);
    return unknown === "--help" ? 0 : 64;
  }
  try {
    await ensureDemoPackages(progress);
    await prepare();
    return await runAsRoot(new URL("demo/run.ts", import.meta.url).href, args);
  } catch (error) {
    print(`${error instanceof Error ? error.message : error}\n`);
    return 1;
  }
}

if (import.meta.main) Deno.exit(await main(Deno.args));
