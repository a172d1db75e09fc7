// SPDX-License-Identifier: GPL-2.0-or-later
/** The provider as its client sees it. tests/long/features/opentofu has the real OpenTofu. */
import assert from "node:assert/strict";
import { PROVIDER_BLOCK } from "../../../../lib/features/opentofu/cli/connection.ts";
import { localIdentity } from "../../../../lib/features/opentofu/cli/protocol/certificate.ts";
import { UNKNOWN, type Values } from "../../../../lib/features/opentofu/cli/protocol/values.ts";
import { fromFields } from "../../../../lib/features/opentofu/cli/schema/fields.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { startProvider, type, values, vmResource } from "../../../support/provider_client.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying } from "../../cli/apply/support/applying.ts";

Deno.test("the provider takes a VM through its life by the plugin protocol", async (t) => {
  const step = dependentSteps(t);
  await using daemon = await SecuredDaemon.start();
  const { virtx, names } = applying(daemon);
  await using provider = await startProvider(
    daemon.root.path,
    `unix:${daemon.socket}`,
    await localIdentity(Date.now()),
  );
  const { config, plan, stateIn, read, apply } = vmResource(provider);
  let state: Values | null = null;

  await step("only its own client may call it", async () => {
    await assert.rejects(provider.call("GetProviderSchema", {}, await localIdentity(Date.now())));
    const { resources, dataSources } = await provider.call("GetProviderSchema", {});
    assert.ok(resources.virtx_port_forward && dataSources.virtx_hosts);
    const settings = values.encode(fromFields(PROVIDER_BLOCK, {}));
    assert.deepEqual((await provider.call("ConfigureProvider", { config: settings })).diagnostics, []);
  });

  await step("a create refuses a name that exists, and a mistake at its attribute", async () => {
    const [taken] = (await plan(null, config({ name: "test" }))).diagnostics;
    assert.match(taken.detail, /^name is taken/);
    const [wrong] = (await plan(null, config({ disks: [{ size: "20" }] }))).diagnostics;
    assert.deepEqual(wrong.path.toJSON(), {
      steps: [{ attribute: "disk" }, { index: "0" }, { attribute: "size" }],
    });
  });

  await step("a create fills in the UUID", async () => {
    assert.equal(stateIn(await plan(null, config({})))?.uuid, UNKNOWN);
    state = await apply(null, config({}));
    assert.equal(`${String(state?.id)}\n`, (await virtx("vm list --name web -o template={uuid}")).stdout);
  });

  await step("a refresh finds drift, and an update undoes it", async () => {
    await virtx("vm update web --memory 96MiB");
    await apply(null, config({ name: "other" })); // the provider reads the cluster anew after a change
    state = await read(state);
    assert.deepEqual(state?.drift, ["memory is 96 MiB, but should be 64 MiB"]);
    state = await apply(state, config({}));
    assert.match((await virtx("vm export web")).stdout, /^memory: 64MiB/m);
  });

  await step("a refresh shows what others have added, and ignore_changes keeps it", async () => {
    await virtx("vm update web --disk name=pvc,size=2MiB --tag backup=nightly");
    state = await read(state);
    const { disk, custom } = Object(state);
    assert.deepEqual([disk[0].path, disk[0].bus, disk[1].name], ["/vms/ds/web/disk0.qcow2", null, "pvc"]);
    assert.deepEqual(custom, { backup: "nightly" });
    assert.deepEqual(stateIn(await plan(state, { ...config({}), disk, custom })), state);
    state = await apply(state, { ...config({ description: "new" }), disk, custom });
    assert.match((await virtx("vm export web")).stdout, /description: new[^]*pvc[^]*nightly/);
  });

  await step("an update leaves alone what was changed after the refresh", async () => {
    await virtx("vm update web --tag late=yes");
    const answer = await plan(state, { ...state, description: "newer" });
    const request = { type, prior: values.encode(state), planned: answer.state, private: answer.private };
    assert.match((await provider.call("ApplyResourceChange", request)).diagnostics[0].detail, /custom late/);
    assert.match((await virtx("vm export web")).stdout, /description: newer[^]*late:/);
  });

  await step("a replacement has to be allowed, and is checked while the VM exists", async () => {
    const smaller = { disks: [{ size: "1MiB" }, { name: "pvc", size: "2MiB" }] };
    assert.match(
      (await plan(state, config(smaller))).diagnostics[0].detail,
      /cannot shrink.*allow_replacement/,
    );
    const first = await plan(state, config({ ...smaller, allow_replacement: true }));
    assert.equal(first.requiresReplace.length, 1);
    const refusalOf = async (...disks: object[]) =>
      (await plan(null, config({ disks }), first.private)).diagnostics[0]?.detail;
    const path = "/vms/ds/web/disk0.qcow2";
    assert.equal(await refusalOf({ path, size: "1MiB" }), undefined);
    assert.match(await refusalOf({ path }), /is deleted with the VM/);
    assert.match(await refusalOf({ image: "typo", size: "1MiB" }), /typo/);
    assert.match(await refusalOf({ pool: "/vms/ds/fsat", size: "1MiB" }), /^disk\[0\].pool .*no pool/);
    await virtx("vm update web --deletion-protection yes");
    assert.match(await refusalOf({ size: "1MiB" }), /protect/);
    await virtx("vm update web --deletion-protection no");
  });

  await step("a delete uses the trash", async () => {
    assert.equal(await apply(state, null), null);
    assert.equal(await names("vm list"), "other test");
    await virtx("trash restore web");
  });

  await step("it ignores Ctrl-C, and ends when it is told to", async () => {
    provider.child.kill("SIGINT");
    await provider.call("StopProvider", {});
    await provider.shutdown();
    assert.equal((await provider.child.status).code, 0);
  });
});

Deno.test("the provider refuses to run by hand, or without TLS", async () => {
  assert.match((await runInProcess("provider serve")).stderr, /Only OpenTofu or Terraform/);
  const { stderr } = await runInProcess("provider serve", { env: { PLUGIN_PROTOCOL_VERSIONS: "6" } });
  assert.match(stderr, /needs TLS/);
});
