// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { STORAGE_DEPENDENCY, UNIT_PATH } from "../../lib/setup/service_unit.ts";
import { SYSTEMCTL } from "../../scripts/lab/bare_install.ts";
import { startLibvirtd } from "../../scripts/lab/services.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { addressTowards } from "../support/smtp_server.ts";
import { Browser, signIn } from "./support/browser.ts";
import { FuseStorage } from "./support/fuse_storage.ts";
import { TestLab } from "./support/test_lab.ts";

const PATIENCE_MS = 120_000;
/** From the storage's return until changes work. */
const RETURN_MS = 60_000;
const LOG = "/var/log/virtxd.log";

Deno.test("a host that boots before its libvirt and its storage comes back by itself", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1, bare: true });
  const host = lab.host();
  const sh = (script: string) => host.exec(["sh", "-ec", script], { timeoutMs: PATIENCE_MS });
  const shows = async (script: string, pattern: RegExp, limitMs = PATIENCE_MS) => {
    let shown = "";
    const isShown = async () => pattern.test(shown = await sh(`${script} 2>&1 || true`)) || undefined;
    await until(`${script} to show ${pattern}`, isShown, limitMs, 2_000).catch(async (cause) => {
      throw new Error(`${shown}\n${await sh(`grep -v request ${LOG} | tail -n 40`)}`, { cause });
    });
  };
  const readiness = "curl -s --unix-socket /run/virtxd/virtxd.sock http://localhost/readyz";
  const problems = async (): Promise<string[]> =>
    JSON.parse(await sh("virtx problem list --severity critical -o json"))
      .map(({ code }: { code: string }) => code).sort();
  const filesBelowMount = () => sh("find /vms -mindepth 1");
  const notified = new Set<string>();
  const receive = async (request: Request) => {
    for (const { type, problem } of (await request.json()).notifications) {
      notified.add(`${type} ${problem.code}`);
    }
    return new Response();
  };
  await using held = new AsyncDisposableStack();
  let token = "";

  await step("the unit of the previous release loses its requirement at the next start", async () => {
    await sh(`umount /vms; mkdir -p /vms/ds /srv/nas/ds/pool /srv/pool
      echo '/srv/nas /vms none bind 0 0\n/srv/pool /vms/ds/pool none bind 0 0' >/etc/fstab
      mount /vms; mount /vms/ds/pool
      virtxd init --force`);
    const unit = await sh(`cat ${UNIT_PATH}`);
    await host.exec(["tee", UNIT_PATH], {
      stdin: unit.replace(STORAGE_DEPENDENCY, "RequiresMountsFor=/vms"),
    });
    await sh(`grep -q ^RequiresMountsFor ${UNIT_PATH}; systemctl restart virtxd`);
    await shows(readiness, /"ready":true/);
    assert.equal(await sh(`cat ${UNIT_PATH}`), unit);
  });

  await step("the power fails, and neither libvirt nor the NAS is back when virtxd starts", async () => {
    const address = await addressTowards(host.address);
    const webhook = held.use(Deno.serve({ hostname: address, port: 0, onListen() {} }, receive));
    await sh(`virtx vm create --name web --memory 64MiB --disk size=1MiB --autostart yes --start-order 2
      virtx vm create --name db --memory 64MiB --disk size=1MiB,pool=pool \
        --autostart yes --start-order 1
      virtx notify add pager http://${address}:${webhook.addr.port}/hook`);
    token = (await sh("virtx token create desk --role admin")).trim();
    await sh("systemctl disable virtxd");
    await host.crash();
    await lab.lab.boot(host);
    await sh(`mount --bind ${SYSTEMCTL} /usr/bin/systemctl # where the daemon looks for it
      umount /vms; mv /srv/nas /srv/off; systemctl stop libvirtd; systemctl start virtxd`);
    await shows(readiness, /waits for libvirt/);
    assert.deepEqual(await problems(), ["libvirt_unavailable", "storage_unavailable"]);
    await shows("virtx vm list", /virtxd on virt1 is waiting for libvirt/);
    assert.doesNotMatch(await sh("ss -ltnH"), /:8443 /);
  });

  await step("a remembered token opens the web UI, which names both", async () => {
    const origin = `https://${host.address}:8080`;
    assert.equal(await sh(`curl -sko /dev/null -w '%{http_code}' ${origin}/problems`), "401");
    await using browser = await Browser.start();
    const page = await (await browser.person(origin)).newPage();
    await page.goto("/ui/");
    await signIn(page, token);
    await page.getByText("VMs may be missing: virtxd on virt1 is waiting for libvirt").waitFor();
    await page.getByText("libvirt is not responding").first().waitFor();
    await page.getByText("Shared storage is not responding").first().waitFor();
  });

  await step("both are notified", async () => {
    const expected = new Set(["problem libvirt_unavailable", "problem storage_unavailable"]);
    await until("the notifications", () => expected.isSubsetOf(notified) || undefined, PATIENCE_MS);
    assert.deepEqual(notified.difference(new Set(["problem access_list_stale"])), expected);
  });

  await step("with libvirt it lists its VMs, and starts none on the empty mount point", async () => {
    await startLibvirtd(host);
    await shows("virtx vm list", /db +poweroff[^]*web +poweroff/);
    assert.deepEqual(await problems(), ["storage_unavailable"]);
    assert.equal(await filesBelowMount(), "/vms/ds\n");
  });

  await step("it mounts the NAS and the pool in it, and starts the VMs in their order", async () => {
    await sh("mv /srv/off /srv/nas");
    await shows(readiness, /"ready":true/, RETURN_MS);
    await sh("virtx vm create --name new --memory 64MiB --disk size=1MiB");
    await shows("virtx vm list", /db +running[^]*web +running/);
    const vms: { name: string; uuid: string }[] = JSON.parse(await sh("virtx vm list -o json"));
    const started = (await sh(`grep 'VM started with its host' ${LOG}`)).trim().split("\n");
    assert.deepEqual(started.map((line) => vms.find(({ uuid }) => line.includes(uuid))?.name), ["db", "web"]);
    assert.deepEqual(await problems(), []);
    assert.doesNotMatch(await sh(`cat ${LOG}`), /"stack":/);
  });

  await step("it also starts while the storage hangs, and goes on when that answers", async () => {
    await sh("virtx vm kill db web --yes; systemctl stop virtxd");
    await using storage = await FuseStorage.mount(host);
    {
      using _hang = storage.hang();
      await sh("systemctl start virtxd");
      await shows(readiness, /\/vms has not answered/);
      assert.match(await sh("virtx vm list"), /web/);
    }
    await shows(readiness, /"ready":true/, RETURN_MS);
    await sh("virtx vm delete new --yes; systemctl stop virtxd");
  });

  await step("a host that remembers no storage begins none below an outstanding mount", async () => {
    await sh(`umount --recursive /vms; mv /srv/nas /srv/off; rm /var/lib/virtxd/storage.json
      systemctl start virtxd`);
    await shows(readiness, /\/vms is not mounted yet/);
    assert.equal(await filesBelowMount(), "/vms/ds\n");
    await sh("mv /srv/off /srv/nas");
    await shows(readiness, /"ready":true/, RETURN_MS);
  });
});
