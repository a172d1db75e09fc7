// SPDX-License-Identifier: GPL-2.0-or-later
/** Replication over lines that are slow, or forget their connections. */
import assert from "node:assert/strict";
import { limitBandwidth } from "../../../../scripts/lab/faults/bandwidth.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { imagesOf, TwoSites } from "../../../lab/support/two_sites.ts";
import { versionBefore } from "../../support/version_before.ts";
import { selfExtractingExecutable } from "../../../support/self_extracting.ts";
import { IS_LONG } from "../../../support/walk_length.ts";

const MIB = 1 << 20;
/** Less than the ten minutes after which any request is given up. */
const PATIENCE_MS = 400_000;
const SHARING_VMS = IS_LONG ? 8 : 3;

Deno.test("replication on real lines", async (t) => {
  // The compiled form may have a runtime before Deno 2.9.6, whose server keeps no connection after a POST.
  await using sites = await TwoSites.up(2, { executable: await selfExtractingExecutable() });
  const a = sites.desk(1);
  const b = sites.desk(2);
  const uuids = new Map<string, string>();
  /** A stopped VM whose data cannot be compressed, or else can be to about half. */
  const create = async (name: string, mib: number, { n = 1, isText = false } = {}): Promise<void> => {
    const noise = `openssl enc -aes-128-ctr -nosalt -pbkdf2 -k ${name} </dev/zero 2>/dev/null`;
    const disk = `/vms/ds/${name}.qcow2`;
    const uuid = await sites.desk(n).must(
      `${noise} ${isText ? "| basenc --base16 -w0" : ""} | head -c ${mib}M >${name}.raw
      qemu-img convert -f raw -O qcow2 ${name}.raw ${disk}
      virtx vm create --name ${name} --host virt${n} --cpu-model maximum --memory 64MiB --disk ${disk} -q`,
    );
    uuids.set(name, uuid.trim());
  };
  const replicate = async (names: readonly string[], from: number = 1): Promise<void> => {
    const [to, remote] = from === 1 ? [2, "b"] : [1, "a"];
    const source = sites.desk(from);
    const { code, stderr } = await source.sh(
      `virtx vm replicate ${names.join(" ")} --to ${remote} --every 1d &&
      echo ${names.join(" ")} | xargs -n1 -P8 virtx replica sync`,
      PATIENCE_MS,
    );
    assert.equal(code, 0, stderr);
    for (const name of names) {
      const vm = { uuid: uuids.get(name) ?? "" };
      const [image] = imagesOf(vm, (await sites.points(to, vm)).at(-1) ?? assert.fail());
      const digest = (disk?: string): string => `qemu-img convert -U ${disk} copy.raw && sha256sum copy.raw`;
      assert.equal(
        await sites.desk(to).must(digest(image)),
        await source.must(digest(`/vms/ds/${name}.qcow2`)),
      );
    }
    assert.doesNotMatch(sites.hosts.daemon(from).process.output, /cannot replicate/);
  };
  const received = async (): Promise<number> =>
    Number(await b.must("cat /sys/class/net/eth0/statistics/rx_bytes"));
  const forgetConnections = (): Promise<string> =>
    a.must(
      `ports=$(ss -Htn state established dst ${b.host.address}:8080 | awk '{ sub(/.*:/, "", $3); print $3 }')
      test -n "$ports" || { ss -tan; exit 1; }
      for port in $ports; do
        iptables -I OUTPUT -p tcp --sport $port -j DROP && iptables -I INPUT -p tcp --dport $port -j DROP
      done`,
    );

  await t.step("a cycle and a start outlast a NAT that forgets its connections", async () => {
    await create("nat", 4);
    await using _slow = await limitBandwidth(a.host, 2);
    const before = await received();
    const underWay = until(
      "data",
      async () => await received() > before + MIB || undefined,
      PATIENCE_MS,
      500,
    );
    await Promise.all([replicate(["nat"]), underWay.then(forgetConnections)]);
    // The comparison of the disks may have outlasted the idle connections.
    await a.must("virtx replica sync nat");
    await forgetConnections();
    await a.must("virtx vm start nat && virtx vm kill nat --yes && virtx replica sync nat");
  });

  await t.step("several VMs share 2 Mbit/s to a host with a site certificate, compressed", async () => {
    await b.must(`cd /var/lib/virtxd; openssl req -x509 -nodes -days 90 -subj /CN=site -newkey rsa:2048 \
      -addext subjectAltName=DNS:ui.test -out site.crt -keyout site.key`);
    await sites.hosts.killDaemon(2);
    await sites.hosts.startDaemon(2, {
      args: ["--tls-certificate", "/var/lib/virtxd/site.crt", "--tls-key", "/var/lib/virtxd/site.key"],
    });
    const names = Array.from({ length: SHARING_VMS }, (_, n) => `slow${n}`);
    for (const name of names) await create(name, 4, { isText: true });
    await using _slow = await limitBandwidth(a.host, 2);
    const before = await received();
    await replicate(names);
    const share = (await received() - before) / (SHARING_VMS * 4 * MIB);
    assert.ok(share < 0.7, `${share} of the data`);
  });

  await t.step("a remote of the previous release receives and sends", async () => {
    await sites.hosts.killDaemon(2);
    await sites.hosts.startDaemon(2, { executable: await versionBefore() });
    await create("there", 6, { isText: true });
    await replicate(["there"]);
    await create("back", 6, { n: 2, isText: true });
    await replicate(["back"], 2);
  });
});
