// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import { delay } from "../../lib/std/delay.ts";
import { ovf } from "../../tests/support/imports/samples.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { SecuredDaemon } from "../../tests/support/secured_daemon.ts";
import { TempDir } from "../../tests/support/temp_dir.ts";
import { must } from "../command.ts";
import { EXECUTABLE } from "../executable.ts";
import { ensurePackages } from "../packages.ts";
import { printedProgress } from "../progress.ts";
import { atMost, atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { isBuilt } from "./support/executable.ts";

const LEAST_RATE = 0.7, MOST_GROWTH_MIB = 32, MOST_IMPORT = 1.3;
/** By then the daemon has freed the memory of its start. */
const SETTLE_MS = 15_000;

/** Uploads against curl and a bare server, and imports against qemu-img. Needs 16 GiB in /var/tmp. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("imports", "it needs root, and deno task build");
    return [];
  }
  await ensurePackages(printedProgress, ["curl"]);
  await using dir = await TempDir.create("/var/tmp");
  const env = { HOME: dir.path, VIRTX_CONFIG: dir.at("config.toml") };
  const sh = (line: string) => must(["sh", "-ec", line], { cwd: dir.path, env, timeoutMs: 3_600_000 });
  const timed = async (line: string) => {
    await sh("sync -f .");
    const began = performance.now();
    await sh(line);
    return performance.now() - began;
  };
  await sh(`mkdir ds; ln -s ${EXECUTABLE} virtx; head -c 1G /dev/urandom > 1.raw; truncate -s 10G 10.raw
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=bench -keyout key -out cert`);
  await Deno.writeTextFile(dir.at("a.ovf"), ovf());
  await sh(`base64 1.raw | head -c 1G > os.raw
    qemu-img convert -O vmdk -o subformat=streamOptimized os.raw os.vmdk
    sha256sum --tag a.ovf os.vmdk > a.mf; tar cf ds/a.ova a.ovf a.mf os.vmdk`);
  // The executable's test storage is in /run, which is memory.
  const under = [
    "unshare",
    "-m",
    "sh",
    "-ec",
    'mount --bind "$0" "$VIRTX_TEST_ROOT/ds"; exec "$@"',
    dir.at("ds"),
  ];
  await using host = await SecuredDaemon.start({ executable: EXECUTABLE, under });
  const { fingerprint256 } = new X509Certificate(host.authority.certificate);
  await sh(`echo ${await host.createToken("bench", "admin")} |
    ./virtx login ${new URL(host.url).host} --fingerprint ${fingerprint256}`);
  await delay(SETTLE_MS);

  const rows: BenchRow[] = [], { pid } = host.daemon, before = await residentMiB(pid, "RssAnon");
  for (const gib of [1, 10]) {
    let peak = before, isOver = false;
    const upload = timed(`./virtx image add a ${gib}.raw --dry-run`).finally(() => isOver = true);
    const watch = async () => {
      for (; !isOver; await delay(20)) peak = Math.max(peak, await residentMiB(pid, "RssAnon"));
    };
    const [ms] = await Promise.all([upload, watch()]);
    await sh("./virtx image prune");
    rows.push(
      atMost(`the daemon's growth for an upload of ${gib} GiB`, peak - before, "MiB", MOST_GROWTH_MIB),
    );
    if (gib > 1) continue;
    const args = ["run", "-A", "--no-check", import.meta.resolve("./support/upload_sink.ts"), dir.path];
    await using sink = new Deno.Command(Deno.execPath(), { args, stdout: "piped" }).spawn();
    const port = new TextDecoder().decode((await sink.stdout.getReader().read()).value);
    const bareMs = await timed(`curl -sSfk --http1.1 --noproxy '*' -T 1.raw https://127.0.0.1:${port}/`);
    const ratio = bareMs / ms;
    rows.push({
      name: "upload of 1 GiB",
      unit: "MiB/s",
      value: 1_024_000 / ms,
      comparedTo: "curl to a bare server",
      comparedValue: 1_024_000 / bareMs,
      ratio,
      target: `≥ ${LEAST_RATE} ×`,
      ok: ratio >= LEAST_RATE,
    });
  }

  const ours = await timed("./virtx vm import-ova /vms/ds/a.ova --size s");
  const theirs = await timed("qemu-img convert -t writeback -O qcow2 os.vmdk plain.qcow2");
  return [
    ...rows,
    atMostTimes(
      MOST_IMPORT,
      "import of an OVA with 1 GiB and a manifest",
      "ms",
      ours,
      "qemu-img convert",
      theirs,
    ),
  ];
};
export default bench;
