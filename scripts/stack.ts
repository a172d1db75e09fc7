// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `deno task stack [--share PATH]… STACK [COMMAND…]`: runs a command, or a shell, as root on another Debian
 * with its QEMU and libvirt. The project, Deno, their caches and the shared paths are this machine's.
 * Whatever else the command changes or starts is gone when it ends.
 *
 *     deno task stack sid deno test --allow-all --no-check tests/lab/snapshots_test.ts
 *     deno task stack backports sh -c 'deno task lab up && deno task lab exec virt1 virsh version'
 */
import { resolve } from "node:path";
import { ensureOnly, FRESH_ROOT_PACKAGES } from "./packages.ts";
import { print, printedProgress } from "./progress.ts";
import { inTerminal, throughSudo } from "./root.ts";
import { openRoot } from "./stack/root.ts";
import { stackNamed, STACKS } from "./stack/stacks.ts";

async function main(): Promise<number> {
  const args = [...Deno.args];
  const shared: string[] = [];
  while (args[0] === "--share" && args[1] !== undefined) {
    shared.push(resolve(args[1]));
    args.splice(0, 2);
  }
  const [name, ...command] = args;
  if (name === undefined || name.startsWith("-")) {
    print(`deno task stack [--share PATH]… ${STACKS.map(({ name }) => name).join("|")} [COMMAND…]\n`);
    return 64;
  }
  const stack = stackNamed(name);
  const code = await throughSudo(import.meta.url);
  if (code !== undefined) return code;
  await ensureOnly(printedProgress, FRESH_ROOT_PACKAGES);
  using root = await openRoot(stack, shared, printedProgress);
  return await inTerminal(root.command(command.length > 0 ? command : ["bash"]));
}

try {
  Deno.exit(await main());
} catch (error) {
  print(`${error instanceof Error ? error.message : error}\n`);
  Deno.exit(1);
}
