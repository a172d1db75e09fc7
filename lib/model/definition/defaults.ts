// SPDX-License-Identifier: GPL-2.0-or-later
import type { DefaultsPreset } from "../api.gen.ts";

/** A named set of flags for `virtx vm create`. */
export type Preset = DefaultsPreset;

/** The flags that a preset may have. None names a file of the client, or what only one VM can have. */
export const PRESET_FLAGS: readonly string[] = [
  ...["cpus", "max-cpus", "cpu-model", "cpu-features", "cpu-shares", "cpu-quota", "memory", "max-memory"],
  ...["hugepages", "hugepage-size", "numa-placement", "firmware", "secure-boot", "tpm", "os", "video"],
  ...["serial-ports", "image", "disk", "cdrom", "net", "vlan", "on-io-error", "watchdog", "custom"],
  ...["autostart", "user", "package", "dns", "cloud-init-secret", "map", "machine"],
  ...["free-page-reporting", "hyperv", "fs-freeze"],
];

/**
 * The problem with the URL of a catalogue, or undefined. The checksums of the images come from there, so
 * nobody on the way may be able to change it.
 */
export function catalogueProblem(text: string): string | undefined {
  const url = URL.parse(text);
  const isLocal = url?.protocol === "http:" && ["127.0.0.1", "[::1]"].includes(url.hostname);
  if (url === null || (url.protocol !== "https:" && !isLocal)) return "must be an https URL";
  return url.username || url.password ? "must not have credentials: every viewer can read it" : undefined;
}
