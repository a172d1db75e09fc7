// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What `deno task demo` shows, run as root once all is built: three hosts of a lab become a secure cluster,
 * and run one VM.
 */
import { type Cast, launch, migrate, showApi, showCommand } from "./chapters.ts";
import { inBackground } from "../../lib/std/background.ts";
import { Lab } from "../lab/lab.ts";
import { fallSilent, print, seconds } from "../progress.ts";
import { beginCluster, heading, LAB, lockDemo, prepare, waitForAll, waitForLeases } from "./demo_lab.ts";
import { addFenceDevice, removeFenceDevice } from "./fence_device.ts";
import { powerCut } from "./power_cut.ts";
import { undo } from "./undo.ts";

const TASK = `npx --yes deno@${Deno.version.deno} task`;

function showNextSteps(isKept: boolean): void {
  heading(isKept ? "The cluster keeps running:" : "To try the web UI:");
  const name = isKept ? ` --name ${LAB}` : "";
  print(isKept ? `  ${TASK} lab exec${name} virt1 virtx vm list\n` : `  ${TASK} lab up --hosts 3\n`);
  print(`  ${TASK} lab page${name}   # prints the web UI's address and a token\n`);
  print(`  ${TASK} lab down${name}\n`);
}

async function demonstrate(keep: boolean): Promise<void> {
  const began = performance.now();
  const lab = await prepare();
  try {
    heading("Make the three hosts a secure cluster, with one command on each");
    const hosts = await beginCluster(lab);
    await waitForAll(hosts);
    await waitForLeases(hosts);
    const [one, two, three] = hosts;
    if (!one || !two || !three) throw new Error("The demo needs three hosts");
    const cast: Cast = { lab, one, two, three };
    await showCommand(three, "virtx host list");
    await using _bmc = await addFenceDevice(cast);
    const uuid = await launch(cast);
    await migrate(cast, uuid);
    await undo(cast, uuid);
    await showApi(cast);
    const outage = await powerCut(cast, uuid);
    if (keep) {
      await outage[Symbol.asyncDispose]();
      await waitForAll(hosts);
      await removeFenceDevice(cast);
    }
    heading(
      `Done in ${
        seconds(performance.now() - began)
      }: launch, live migration, snapshot, backup, restore and failover.`,
    );
    showNextSteps(keep);
  } catch (error) {
    for (const host of lab.hosts) print(`\n${await lastLines(`${host.disk}/var/log/virtxd.log`)}\n`);
    throw error;
  }
}

/** The end of a log, of a host that may be down by now. */
async function lastLines(path: string): Promise<string> {
  const text = await Deno.readTextFile(path).catch(() => ""); // It may never have been started.
  return text.split("\n").slice(-30).join("\n");
}

/** Runs the demonstration, and ends the lab in whatever way it goes. */
async function main(keep: boolean): Promise<number> {
  using lock = await lockDemo();
  if (lock === undefined) {
    print(
      `\nAnother demo is running on this machine; this one would end its lab. Try again when it is over.\n`,
    );
    return 75; // EX_TEMPFAIL
  }
  let kept = false;
  let interrupted = false;
  const interrupt = () => {
    if (interrupted) return;
    interrupted = true;
    print("\nInterrupted: the lab ends.\n");
    fallSilent();
    inBackground(Lab.down(LAB).finally(() => Deno.exit(130)));
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) Deno.addSignalListener(signal, interrupt);
  try {
    await demonstrate(keep);
    kept = keep;
    return 0;
  } catch (error) {
    print(`\nThe demo failed: ${error instanceof Error ? error.message : error}\n`);
    return interrupted ? 130 : 1;
  } finally {
    if (!kept) await Lab.down(LAB);
  }
}

if (import.meta.main) Deno.exit(await main(Deno.args.includes("--keep")));
