// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `deno task dev [flags of virtxd]`: runs the daemon from source with libvirt's test driver, and restarts it
 * when the source changes. Its shared storage is .lab/dev. The VMs are lost at each restart. By default it
 * listens on 127.0.0.1:8080.
 */
import { inBackground } from "../lib/std/background.ts";
import { bundleForBrowsers } from "./build/browser.ts";
import { ROOT } from "./paths.ts";
import { print } from "./progress.ts";

const STORAGE = `${ROOT}/.lab/dev`;
/** Wait until changes settle: editors may save several files, or one in several steps. */
const SETTLE_MS = 200;

function start(args: readonly string[]): Deno.ChildProcess {
  return new Deno.Command(Deno.execPath(), {
    args: [
      ...["run", "--allow-all", `${ROOT}/main.ts`],
      ...[
        "--libvirt-uri",
        "test:///default",
        "--serf-rpc",
        "none",
        "--socket",
        `${STORAGE}/virtxd.sock`,
        ...(Deno.args.includes("--listen") ? [] : ["--listen", "127.0.0.1:8080"]),
        "--insecure",
        "--log-level",
        "debug",
      ],
      ...args,
    ],
    env: { VIRTX_TEST_ROOT: STORAGE },
  }).spawn();
}

await Deno.mkdir(`${STORAGE}/ds`, { recursive: true });
await bundlePage();
let daemon = start(Deno.args);
let timer: ReturnType<typeof setTimeout> | undefined;
for await (const _change of Deno.watchFs([`${ROOT}/main.ts`, `${ROOT}/lib`])) {
  clearTimeout(timer);
  timer = setTimeout(() => inBackground(startAgain()), SETTLE_MS);
}

/** A mistake in the page must not end the task. */
async function bundlePage(): Promise<void> {
  await bundleForBrowsers(ROOT, `${ROOT}/dist/bundle`).catch((error) => print(`${error}\n`));
}

async function startAgain(): Promise<void> {
  print("-- the source has changed: starting again\n");
  await bundlePage();
  try {
    daemon.kill("SIGTERM");
  } catch (error) {
    if (!(error instanceof TypeError)) throw error; // it has ended by itself
  }
  await daemon.status;
  daemon = start(Deno.args);
}
