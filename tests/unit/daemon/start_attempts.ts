// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Starts a daemon in this process again and again, each time with one more obstacle removed, and stops the
 * last one. Prints a line for each attempt.
 */
import { Daemon } from "../../../lib/daemon/daemon.ts";
import { LogThreshold } from "../../../lib/daemon/log.ts";
import { type Config, SETTING_NAMES, SETTINGS } from "../../../lib/daemon/settings.ts";
import { StartFailure } from "../../../lib/daemon/start_failure.ts";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { Metrics } from "../../../lib/diagnostics/metrics.ts";
import { SERVER_FEATURES } from "../../../lib/features/server.ts";

const DEFAULTS = Object.fromEntries(SETTING_NAMES.map((name) => [name, SETTINGS[name].default])) as Config;

const print = (line: string) => Deno.stdout.writeSync(new TextEncoder().encode(`${line}\n`));

async function attempt(root: string, config: Partial<Config>, signal = new AbortController().signal) {
  try {
    const daemon = await Daemon.start({
      features: SERVER_FEATURES,
      config: {
        ...DEFAULTS,
        libvirtUri: "test:///default",
        serfRpc: null,
        socket: null,
        listen: [{ hostname: "127.0.0.1", port: 0 }],
        insecure: true,
        ...config,
      },
      version: "test",
      log: silentLogger,
      logLevel: new LogThreshold("error"),
      health: new Health(),
      metrics: new Metrics(),
      hooks: { root, stopAt: undefined, defect: undefined, timeScale: 1 },
      signal,
    });
    print(`started, stopped: ${await daemon.stop(60_000)}`);
  } catch (error) {
    if (!(error instanceof StartFailure) && !signal.aborted) throw error;
    print(error instanceof StartFailure ? error.message : "given up");
  }
}

const [root = ""] = Deno.args;
await attempt(root, { libvirtUri: "test:///no-such-file" });
await attempt(root, {});
await Deno.mkdir(`${root}/ds`);
await attempt(root, {}, AbortSignal.abort());
await attempt(root, { serfRpc: { hostname: "127.0.0.1", port: 1 } });
{
  using taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  await attempt(root, { listen: [{ hostname: "127.0.0.1", port: 0 }, taken.addr] });
}
await attempt(root, {});
