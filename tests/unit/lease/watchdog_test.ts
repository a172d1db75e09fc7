// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { delayFrom, ITCO, type WatchdogDevice, whyNoResetInTime } from "../../../lib/lease/watchdog.ts";
import { unlessMissing } from "../../../lib/posix/unless_missing.ts";
import { LINK_OTHER_WATCHDOG } from "../../../lib/setup/watchdog_choice.ts";
import { must } from "../../../scripts/command.ts";

const SOFTDOG = "Software Watchdog";
const SANLOCK_3_8 = "our_host_name=a use_watchdog=1 high_priority=0";

function device(identity: string, armedS?: number): WatchdogDevice {
  return { identity, armedS, canDisarm: true };
}

Deno.test("delayFrom doubles the time only if Intel's watchdog was given all of it", () => {
  const withTimeout = (seconds: number): string => `${SANLOCK_3_8} watchdog_fire_timeout=${seconds} `;
  const cases: readonly (readonly [string, readonly WatchdogDevice[], number | undefined])[] = [
    [SANLOCK_3_8, [device(ITCO, 60)], 120],
    [SANLOCK_3_8, [device(SOFTDOG), device(ITCO, 60)], 120],
    [SANLOCK_3_8, [device(ITCO), device(SOFTDOG, 60)], 60],
    [SANLOCK_3_8, [device(ITCO, 90), device(SOFTDOG, 60)], 60], // systemd has Intel's
    [SANLOCK_3_8, [], 60], // IPMI's
    [withTimeout(60), [device(ITCO, 30)], 60],
    [withTimeout(10), [device(ITCO, 5)], 10],
    [withTimeout(10), [device(ITCO, 10)], 20],
    ["use_watchdog=0", [device(ITCO, 60)], undefined],
  ];
  for (const [state, devices, delayS] of cases) {
    assert.equal(delayFrom(state, devices), delayS, `${state} ${JSON.stringify(devices)}`);
  }
});

Deno.test("whyNoResetInTime accepts no watchdog that takes longer than the cluster waits", () => {
  assert.equal(whyNoResetInTime(undefined, 60), "has no watchdog");
  assert.equal(whyNoResetInTime(120, 60), "has a watchdog that takes 120 s instead of 60 s");
  assert.equal(whyNoResetInTime(60, 60), undefined);
  assert.equal(whyNoResetInTime(10, 60), undefined);
});

Deno.test("wdmd's start links another watchdog for as long as wdmd does not know Intel's", async () => {
  const root = await Deno.makeTempDir();
  await using _root = { [Symbol.asyncDispose]: () => Deno.remove(root, { recursive: true }) };
  await Deno.mkdir(`${root}/run`);
  await Deno.mkdir(`${root}/usr/sbin`, { recursive: true });
  const plugIn = async (name: string, identity: string): Promise<void> => {
    await Deno.mkdir(`${root}/sys/class/watchdog/${name}`, { recursive: true });
    await Deno.writeTextFile(`${root}/sys/class/watchdog/${name}/identity`, `${identity}\n`);
  };
  const linked = async (wdmd: string): Promise<string | undefined> => {
    await Deno.writeTextFile(`${root}/usr/sbin/wdmd`, wdmd);
    await must(["sh", "-c", LINK_OTHER_WATCHDOG.replace(/ \/(run|usr|sys|sbin)\//g, ` ${root}/$1/`)]);
    return await unlessMissing(Deno.readLink(`${root}/run/wdmd-watchdog`));
  };
  await plugIn("watchdog0", ITCO);
  assert.equal(await linked("old"), undefined);
  await plugIn("watchdog1", SOFTDOG);
  assert.equal(await linked("old"), "/dev/watchdog1");
  await plugIn("watchdog0", SOFTDOG);
  await plugIn("watchdog1", ITCO);
  assert.equal(await linked("old"), "/dev/watchdog0");
  assert.equal(await linked(`new\0${ITCO}\0`), undefined);
});
