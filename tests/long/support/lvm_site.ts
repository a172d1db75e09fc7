// SPDX-License-Identifier: GPL-2.0-or-later
/** The matrix's site for LVM. All tools run on the machine, because they take seconds on an emulated host. */
import assert from "node:assert/strict";
import { isVolume, volumeAt } from "../../../lib/model/storage/volume.ts";
import { must } from "../../../scripts/command.ts";
import type { Site } from "../../lab/support/matrix/site.ts";
import { type KernelHosts, PATIENCE_MS, POOL_LUN, PORTAL, TARGET } from "./kernel_hosts.ts";

const LUN = { ...POOL_LUN, mib: 160 };
/** The header of LVM's first metadata area, and where that has the offset and length of the present text. */
const AREA_AT = 4_096;
const LOCATION_AT = AREA_AT + 40;
const FIRST_EXTENT_MIB = 16;

/** Starts the hosts, with the pools "san" and "fast". */
export async function startWithPools(hosts: KernelHosts): Promise<void> {
  const { one, two } = hosts;
  const now = Math.round(Date.now() / 1_000); // their slow clocks have started at different times
  await Promise.all([one, two].map(({ guest }) => guest.must(`date --set=@${now}`)));
  await hosts.start("mkdir -p /vms/ds/fast; mount --bind /vms/ds/fast /vms/ds/fast");
  await hosts.addLun(LUN);
  await one.virtx(`storage iscsi login ${PORTAL} ${TARGET}`);
  await one.shows("storage list", new RegExp(`wwn-0x${LUN.name} .*virt1, virt2`));
  await one.virtx(`storage add ${LUN.name} --name san`);
  await two.shows("storage list", /virtxd.san +ok/);
}

/** For each volume, the MiB of the LUN that it consists of, as the metadata on the LUN says. */
export async function volumesOn({ directory }: KernelHosts): Promise<ReadonlyMap<string, readonly number[]>> {
  using file = await Deno.open(`${directory}/lun${LUN.number}`);
  const read = async (at: number, length: number): Promise<ArrayBuffer> => {
    const bytes = new Uint8Array(length);
    await file.seek(at, Deno.SeekMode.Start);
    assert.equal(await file.read(bytes), length);
    return bytes.buffer;
  };
  const [offset, length] = new BigUint64Array(await read(LOCATION_AT, 16));
  const text = new TextDecoder().decode(await read(AREA_AT + Number(offset), Number(length)));
  const [, ...volumes] = (text.split("logical_volumes {")[1] ?? "").split(/^(?=\S+ \{\nid = )/m);
  return new Map(volumes.map((volume) => [
    volume.slice(0, volume.indexOf(" ")),
    [...volume.matchAll(/extent_count = (\d+)[^]*?"pv0", (\d+)/g)].flatMap(([, count, first]) =>
      Array.from({ length: Number(count) }, (_, at) => FIRST_EXTENT_MIB + Number(first) + at)
    ),
  ]));
}

export function lvmSite(hosts: KernelHosts): Site {
  const { one, two, directory } = hosts;
  const named = (name: string) => name === one.name ? one : two;
  const shell: Site["shell"] = (host, script) =>
    must(["bash", "-ec", script], {
      cwd: directory,
      env: { LIBVIRT_DEFAULT_URI: named(host).libvirtUri },
      timeoutMs: PATIENCE_MS,
    });
  return {
    hosts: [one.name, two.name],
    async virtx(host, args) {
      const [, vm, target] = /^vm migrate (\S+) --host (\S+)$/.exec(args) ?? [];
      if (!vm || !target) return await named(host).run(args);
      await named(host).migrate(vm, named(target));
      return { code: 0, stdout: "", stderr: "" };
    },
    shell,
    async onImage(host, source, script) {
      if (!isVolume(source)) return await shell(host, script(directory + source));
      const extents = (await volumesOn(hosts)).get(volumeAt(source).name) ?? assert.fail(`no ${source}`);
      const each = (how: string) =>
        `for at in ${extents.join(" ")}; do dd status=none bs=1M count=1 ${how}; done`;
      return await shell(
        host,
        `${each(`if=lun${LUN.number} skip=$at`)} | tee before >volume
        ${script("volume")}
        cmp -s before volume || ${each(`of=lun${LUN.number} seek=$at conv=notrunc`)} <volume`,
      );
    },
  };
}
