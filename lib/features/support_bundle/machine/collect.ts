// SPDX-License-Identifier: GPL-2.0-or-later
/** What a host puts into a bundle. It needs no virtxd, and only the doctor's process touches /vms. */
import { basename } from "node:path/posix";
import type { HostSupport } from "../../../model/api.gen.ts";
import { errorMessage } from "../../../model/error.ts";
import { SERIAL_LOGS_ROOT } from "../../../model/paths.ts";
import type { Libc } from "../../../posix/libc.ts";
import { MOUNTS_FILE } from "../../../posix/mounts.ts";
import { readIfAny } from "../../../posix/read_if_any.ts";
import { IP, runTool } from "../../../posix/run_tool.ts";
import { readJournal, readLog } from "../../../posix/system_logs.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import { redactedJson, redactText } from "../../../model/redact.ts";
import { DOCTOR_MS, runDoctor } from "./doctor.ts";
import { readQemuLogs } from "./logs.ts";

/** By file name. Each returns a text, data for JSON, or undefined if this host has no such thing. */
export type Sources = Readonly<Record<string, () => unknown>>;

const SOURCE_MS = DOCTOR_MS + 5_000;

const CONFIG_FILES = [
  "/etc/os-release",
  "/etc/virtxd/virtxd.toml",
  "/etc/libvirt/libvirtd.conf",
  "/etc/libvirt/virtqemud.conf",
  "/etc/libvirt/virtproxyd.conf",
  "/etc/libvirt/qemu.conf",
  "/etc/libvirt/qemu-sanlock.conf",
  "/etc/sanlock/sanlock.conf",
];
const LOG_FILES = ["/var/log/libvirt/libvirtd.log", "/var/log/libvirt/virtqemud.log", "/var/log/sanlock.log"];

export function machineSources(libc: Pick<Libc, "readKernelFile">): Sources {
  const units = (...names: string[]) => () => readJournal(names.map((name) => `--unit=${name}.service`));
  return {
    "doctor.json": () => runDoctor(libc),
    "kernel.txt": () =>
      ["version", "uptime", "loadavg", "meminfo"].map((name) => libc.readKernelFile(`/proc/${name}`)).join(
        "",
      ),
    "mounts.txt": () => libc.readKernelFile(MOUNTS_FILE),
    "addresses.txt": async () => (await runTool(IP, ["address"])).stdout,
    ...Object.fromEntries(CONFIG_FILES.map((path) => [basename(path), () => readConfig(path)])),
    ...Object.fromEntries(LOG_FILES.map((path) => [basename(path), () => readLog(path)])),
    "qemu.log": () => readQemuLogs(SERIAL_LOGS_ROOT),
    "journal-virtxd.log": units("virtxd", "virtxd-network"),
    "journal-libvirt.log": units("libvirtd", "virtqemud", "virtproxyd"),
    "journal-serf.log": units("serf"),
    "journal-storage.log": units("sanlock", "wdmd", "iscsid", "multipathd"),
    "journal-kernel.log": () => readJournal(["_TRANSPORT=kernel"]),
  };
}

/** Reads all sources at once, and redacts them. */
export async function collectFiles(sources: Sources): Promise<HostSupport> {
  const files: HostSupport["files"][number][] = [];
  const missing: HostSupport["missing"][number][] = [];
  await Promise.all(
    Object.entries(sources).map(async ([name, read]) => {
      const reading = Promise.try(read);
      if (!await settlesWithin(SOURCE_MS, reading)) {
        return void missing.push({ name, reason: "it has timed out" });
      }
      try {
        const content = await reading;
        if (content === undefined) {
          return;
        }
        files.push({ name, text: typeof content === "string" ? redactText(content) : redactedJson(content) });
      } catch (error) {
        missing.push({ name, reason: redactText(errorMessage(error)) });
      }
    }),
  );
  return { files, missing };
}

/** Without its comments, where people keep old passwords. */
async function readConfig(path: string): Promise<string | undefined> {
  const lines = (await readIfAny(path))?.split("\n").map((line) => line.replace(/(^|\s)#.*/, ""));
  return lines?.filter((line) => line.trim()).map((line) => `${line}\n`).join("");
}
