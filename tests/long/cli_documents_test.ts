// SPDX-License-Identifier: GPL-2.0-or-later
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { until } from "../../scripts/lab/until.ts";
import { installServingGuest } from "../lab/support/lab_daemon.ts";
import { Lun } from "../lab/support/lun.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { checkDocument, DOCUMENT_FORMATS, LAB_CASES, LOST_HOST_CASES } from "../support/cli_documents.ts";
import { sampleOf } from "../support/walk_length.ts";

const PATIENCE_MS = 300_000;
const PREPARATION = `
mkdir -p /srv/data
ssh-keygen -q -t ed25519 -N '' -f key
echo "<domain type='qemu'><name>old</name><memory>65536</memory><os><type>hvm</type></os></domain>" > old.xml
virtx token create me --role admin 2>&1 > token | sed -n 's/.*--fingerprint //p' > fingerprint
virtx vm create --name web1 --host virt1 --cpu-model maximum --memory 384MiB --net bridge=br0 \\
  --disk path=/vms/ds/web1.qcow2,man=managed --lease yes --start
`;

// The formats share all but their last step, which the unit test checks for both.
for (const format of sampleOf(DOCUMENT_FORMATS, 1)) {
  Deno.test(`-o ${format} prints one document for the commands that need real hosts`, async (t) => {
    await using lun = await Lun.create(8, "naa.600140500000000000000000000000d5");
    await using lab = await TestLab.up({ hosts: 2, secure: true, sanlock: true });
    const [one, two] = [lab.host(1), lab.host(2)];
    const { portal } = await IscsiTarget.start(one, { luns: [{ number: 1, mib: 8 }] });
    const bash = (
      line: string,
    ) => [
      "bash",
      "-ec",
      `mkdir -p /tmp/desk; cd /tmp/desk; export HOME=$PWD; lun=${lun.name} portal=${portal}\n${line}`,
    ];
    const sh = (line: string, host = one) => host.run(bash(line), { timeoutMs: PATIENCE_MS });
    const eventually = (line: string, host = one) =>
      until(line, async () => (await sh(line, host)).code === 0 || undefined, PATIENCE_MS, 2_000);
    const play = async (cases: typeof LAB_CASES) => {
      for (const { line, checks } of cases) {
        await t.step(
          line,
          async () => void checkDocument(await sh(`virtx ${line} -o ${format}`), format, checks),
        );
      }
    };
    for (const host of [one, two]) {
      await lun.map(host, "/dev/mapper/data");
      await host.exec(bash("mkdir -p /vms/export /vms/ds/fast; mount --bind /vms/export /vms/ds/fast"));
      await eventually(`virtx host get ${host.name} -o json | grep '"lockid": [1-9]'`, host);
    }
    await eventually(`virtx host get virt2 -o json | grep '"lockid": [1-9]'`, one);
    await installServingGuest(one, "/vms/ds/web1.qcow2");
    await one.exec(bash(PREPARATION), { timeoutMs: PATIENCE_MS });
    await eventually("virtx vm guest set-time web1");
    await play(LAB_CASES);
    for (const host of [one, two]) await eventually("umount /vms/ds/fast", host);
    await two.crash();
    await eventually("virtx host list --state failed -o name | grep virt2");
    await play(LOST_HOST_CASES);
  });
}
