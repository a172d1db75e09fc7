// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * How long this host's watchdog really takes to reset it.
 *
 * wdmd gives its device sanlock's watchdog_fire_timeout, and other hosts count on that time. But Intel's
 * iTCO_wdt resets only when its timer has run out twice (https://bugzilla.kernel.org/show_bug.cgi?id=213809).
 * wdmd 3.9.5 gives that driver half the time, and 3.8.5 does not. The kernel shows what the device was given,
 * which also covers backports, and a wdmd that an upgrade has replaced but not restarted.
 */
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { Libc } from "../posix/libc.ts";
import { DEFAULT_FIRE_TIMEOUT_S } from "./host_setup.ts";

export const WATCHDOG_CLASS = "/sys/class/watchdog";
/** The identity of the watchdog that takes twice its timeout. */
export const ITCO = "iTCO_wdt";

const SOCKET = "/run/sanlock/sanlock.sock";
/** SM_MAGIC, SM_PROTO and SM_CMD_STATUS of sanlock's src/sanlock_sock.h, and the size of its header. */
const MAGIC = 0x04282010, PROTOCOL = 1, STATUS = 5, HEADER_BYTES = 32;
/** The daemon's own state comes first in the answer, and is shorter than this. */
const STATE_BYTES = 8_192;
const TIMEOUT_MS = 15_000;

/** A device in {@link WATCHDOG_CLASS}. IPMI's watchdog is not there. */
export interface WatchdogDevice {
  readonly identity: string;
  /** The timeout that it has been given. Undefined unless a program has armed it. */
  readonly armedS: number | undefined;
  /** False if it resets the host even after its program has closed it properly: `nowayout`. */
  readonly canDisarm: boolean;
}

/**
 * How many seconds this host's watchdog needs after wdmd's last pet. Undefined if sanlock runs without one.
 * It holds while this host is in the lockspace: wdmd 3.9 arms the device only then.
 * @throws VirtxError unavailable: sanlock does not answer
 */
export async function watchdogDelayS(): Promise<number | undefined> {
  return delayFrom(await sanlockState(), watchdogDevices());
}

/** See {@link watchdogDelayS}. @param state what sanlock reports of itself */
export function delayFrom(state: string, devices: readonly WatchdogDevice[]): number | undefined {
  if (!state.includes("use_watchdog=1")) return undefined;
  const fireTimeoutS = Number(/watchdog_fire_timeout=(\d+)/.exec(state)?.[1] ?? DEFAULT_FIRE_TIMEOUT_S);
  return lateDevice(devices, fireTimeoutS) === undefined ? fireTimeoutS : 2 * fireTimeoutS;
}

/** The device that wdmd has given the whole time, though it takes twice that. Others have another owner. */
export function lateDevice(
  devices: readonly WatchdogDevice[],
  fireTimeoutS: number,
): WatchdogDevice | undefined {
  return devices.find(({ identity, armedS }) => identity === ITCO && armedS === fireTimeoutS);
}

/**
 * Why other hosts cannot count on this host's reset, as the predicate of a sentence. Undefined if they can.
 * @param delayS see {@link watchdogDelayS}
 * @param fireTimeoutS how long the cluster waits for a reset
 */
export function whyNoResetInTime(
  delayS: number | undefined,
  fireTimeoutS: number = DEFAULT_FIRE_TIMEOUT_S,
): string | undefined {
  if (delayS === undefined) return "has no watchdog";
  if (delayS <= fireTimeoutS) return undefined;
  return `has a watchdog that takes ${delayS} s instead of ${fireTimeoutS} s`;
}

/** Reads sysfs only. To open a device would arm it. */
export function watchdogDevices(): readonly WatchdogDevice[] {
  using libc = Libc.open();
  return libc.kernelNames(WATCHDOG_CLASS).map((name) => {
    const read = (attribute: string): string =>
      libc.findKernelFile(`${WATCHDOG_CLASS}/${name}/${attribute}`)?.trim() ?? "";
    return {
      identity: read("identity"),
      armedS: read("state") === "active" ? Number(read("timeout")) : undefined,
      canDisarm: read("nowayout") !== "1",
    };
  });
}

/**
 * The settings of the sanlock that runs here. Its library has no call for them, and its files may have
 * changed since it started. So this asks as `sanlock client status` does.
 */
async function sanlockState(): Promise<string> {
  let text = "";
  try {
    using socket = await Deno.connect({ transport: "unix", path: SOCKET });
    await socket.write(
      new Uint8Array(Uint32Array.of(MAGIC, PROTOCOL, STATUS, 0, HEADER_BYTES, 0, 0, 0).buffer),
    );
    // Read it all: sanlock logs an error for each part that it cannot send.
    const keep = new WritableStream<Uint8Array>({
      write(bytes) {
        if (text.length < STATE_BYTES) text += new TextDecoder().decode(bytes);
      },
    });
    await socket.readable.pipeTo(keep, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  } catch (cause) {
    throw new VirtxError("unavailable", msg`sanlock does not report whether it has a watchdog`, { cause });
  }
  return text;
}
