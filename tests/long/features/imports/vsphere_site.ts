// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { ImportEntry, ImportPlan, ImportRecord } from "../../../../lib/model/api.gen.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost, DESK } from "../../../lab/support/cli_host.ts";
import type { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { esxiVmx, toEsxiDisk } from "../../../support/imports/originals.ts";
import { buildVcsim, Vcsim, VCSIM_PASSWORD, VCSIM_USER } from "../../../support/imports/vcsim.ts";

export const MOUNTED = { datastores: { LocalDS_0: { mount: "/vms/ds/esxi" } } };

/** The simulator on the first host of a lab. Its VMs have real VMDKs, with the content of the file `data`. */
export class VsphereSite implements AsyncDisposable {
  private constructor(readonly desk: CliHost, readonly simulator: Vcsim) {}

  static async start(cluster: LabCluster, vms: number): Promise<VsphereSite> {
    const desk = await CliHost.set(cluster);
    await buildVcsim(await desk.host.path("/tmp/vcsim"));
    await desk.must(`mkdir -p /vms/vcsim /vms/ds/esxi; echo '${VCSIM_PASSWORD}' >password
      seq 200000 >data; truncate -s 20M data; seq 7 90000 >>data; truncate -s 32M data`);
    const command = await desk.host.command(["env", "TMPDIR=/vms/vcsim", "/tmp/vcsim", "-vms", `${vms}`]);
    const site = new VsphereSite(desk, await Vcsim.start(command));
    for (let n = 0; n < vms; n++) {
      const { mac } = await site.simulator.tell(`show ${original(n)}`);
      // The simulator does not rewrite the file when we disconnect the NIC, as ESXi does.
      const vmx = esxiVmx(original(n), ["disk1.vmdk"]).replace(/00:50:56:[\w:]+/, mac) +
        `ethernet0.startConnected = "FALSE"\nuuid.bios = "${"42 ".repeat(7)}42-${"42 ".repeat(7)}${10 + n}"`;
      await desk.must(
        `${toEsxiDisk("data", `${site.folder(n)}/disk1.vmdk`)} && echo '${vmx}' >${site.folder(n)}/${
          original(n)
        }.vmx`,
      );
    }
    await desk.must("chmod -R a+rX /vms/vcsim");
    for (const n of cluster.numbers) {
      await cluster.host(n).exec([
        "mount",
        "--bind",
        "-o",
        "ro",
        `${site.simulator.datastores.LocalDS_0}`,
        "/vms/ds/esxi",
      ]);
    }
    return site;
  }

  get login(): string {
    const { url, fingerprint } = this.simulator;
    return `virtx import login ${url} --user ${VCSIM_USER} --fingerprint ${fingerprint} --file password`;
  }

  folder(n: number): string {
    return `${this.simulator.datastores.LocalDS_0}/${original(n)}`;
  }

  /** Each is called vmN here. */
  async plan(
    numbers: readonly number[],
    settings: Partial<ImportEntry> = {},
    rest: Partial<ImportPlan> = {},
  ): Promise<ImportPlan> {
    const plan = {
      source: this.simulator.url,
      networks: { DC0_DVPG0: "bridge=br0" },
      defaults: { cpu_model: "maximum" },
      vms: await Array.fromAsync(
        numbers,
        async (n) => ({
          id: (await this.simulator.tell(`show ${original(n)}`)).id,
          name: `vm${n}`,
          ...settings,
        }),
      ),
      ...rest,
    };
    await this.desk.host.exec(["tee", `${DESK}/plan.json`], { stdin: JSON.stringify(plan) });
    return plan;
  }

  async reaches(n: number, step: ImportRecord["step"]): Promise<ImportRecord> {
    let record: ImportRecord | undefined;
    return await until(
      `vm${n} to be ${step}`,
      async () => {
        const { items } = await this.desk.cluster.daemon(1).json<{ items: ImportRecord[] }>(
          "GET",
          "/imports",
        );
        record = items.find(({ name }) => name === `vm${n}`);
        return record?.step === step ? record : undefined;
      },
      90_000,
      500,
    ).catch((cause) => Promise.reject(new Error(JSON.stringify(record), { cause })));
  }

  /** It runs here with the original's data and address, and only here. */
  async assertImported(n: number, host: number = 1): Promise<void> {
    const { vm } = await this.reaches(n, "imported");
    const { power, connected, mac } = await this.simulator.tell(`show ${original(n)}`);
    assert.deepEqual([power, connected], ["poweredOff", false]);
    assert.equal(vm, `42424242-4242-4242-4242-4242424242${10 + n}`);
    const xml = await this.desk.cluster.host(host).exec(["virsh", "dumpxml", vm]);
    assert.match(xml, new RegExp(`<domain [^>]*id=[^]*${mac}`));
    assert.doesNotMatch(xml, /state='down'/);
    await this.desk.must(
      `qemu-img compare -U data /vms/ds/vm${n}/disk0.qcow2 && cmp data ${this.folder(n)}/disk1-flat.vmdk`,
    );
  }

  async assertGivenBack(n: number, state: string = "poweredOn"): Promise<void> {
    await this.reaches(n, "reverted");
    const { power, connected } = await this.simulator.tell(`show ${original(n)}`);
    assert.deepEqual([power, connected], [state, true]);
    assert.ok((await this.desk.cluster.vms(1)).every(({ fields }) => fields.name !== `vm${n}`));
    await this.desk.must(`! ls /vms/ds/vm${n}/*`);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.simulator[Symbol.asyncDispose]();
  }
}

export function original(n: number): string {
  return `DC0_H0_VM${n}`;
}
