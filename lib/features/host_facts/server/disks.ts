// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostDisk } from "../../../model/api.gen.ts";
import type { Mount } from "../../../posix/mounts.ts";
import type { Sysfs } from "./sysfs.ts";

const SECTORS_PER_MIB = 2048;

/** Without loop, device-mapper and other virtual devices, empty drives, and the paths of NVMe multipath. */
export function diskNames(sysfs: Sysfs): readonly string[] {
  return sysfs.names("block").filter((name) =>
    sysfs.target(`block/${name}/device`).length > 0 && sysfs.text(`block/${name}/hidden`) !== "1" &&
    Number(sysfs.text(`block/${name}/size`)) > 0
  );
}

/** No disk is opened, since a LUN without paths would hang. */
export function readDisks(sysfs: Sysfs, mounts: readonly Mount[]): readonly HostDisk[] {
  // The unit's sandbox mounts directories a second time, so the shortest path is the real one.
  const shortestFirst = mounts.toSorted((a, b) => a.path.length - b.path.length);
  const usesOf = (path: string, name: string): readonly string[] => {
    const number = sysfs.text(`${path}/dev`);
    // Btrfs has device numbers of its own.
    const mount = shortestFirst.find(({ device, source }) => device === number || source === `/dev/${name}`);
    const holders = sysfs.names(`${path}/holders`).map((holder) =>
      sysfs.text(`block/${holder}/dm/name`) || holder
    );
    return mount ? [mount.path, ...holders] : holders;
  };
  return diskNames(sysfs).map((name) => {
    const path = `block/${name}`;
    const partitions = sysfs.names(path).filter((entry) => entry.startsWith(name));
    const vendor = sysfs.text(`${path}/device/vendor`).replace(/^(ATA|0x\w+)$/, "");
    return {
      name,
      model: `${vendor} ${sysfs.text(`${path}/device/model`)}`.trim(),
      wwid: sysfs.text(`${path}/wwid`) || sysfs.text(`${path}/device/wwid`),
      size: Math.floor(Number(sysfs.text(`${path}/size`)) / SECTORS_PER_MIB),
      rotational: sysfs.text(`${path}/queue/rotational`) === "1",
      uses: [...usesOf(path, name), ...partitions.flatMap((part) => usesOf(`${path}/${part}`, part))],
    };
  });
}
