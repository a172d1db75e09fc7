// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { PROVIDER_BLOCK } from "../../../../lib/features/opentofu/cli/connection.ts";
import { localIdentity } from "../../../../lib/features/opentofu/cli/protocol/certificate.ts";
import { fromFields } from "../../../../lib/features/opentofu/cli/schema/fields.ts";
import { resource, startProvider, values } from "../../../support/provider_client.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying } from "../../cli/apply/support/applying.ts";

Deno.test("the provider replaces and refreshes objects that depend on each other", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const { virtx, apply } = applying(daemon);
  const identity = await localIdentity(Date.now());
  await using provider = await startProvider(daemon.root.path, `unix:${daemon.socket}`, identity);
  const beginRun = () =>
    provider.call("ConfigureProvider", { config: values.encode(fromFields(PROVIDER_BLOCK, {})) });
  await beginRun();
  const of = (kind: string, fields: object) =>
    resource(provider, kind, { allow_replacement: true, ...fields }, true);

  await t.step(
    "a network may overlap its predecessor, and a group keeps the lists of its rules",
    async () => {
      const group = of("firewall", { name: "sg", in: [{ allow: "tcp:22" }] });
      const created = await group.apply(null, group.config({}));
      await virtx("firewall update sg --in drop:tcp:23");

      const network = of("network", { name: "lan" });
      const first = await network.apply(null, network.config({ subnet: "10.70.0.0/24" }));
      await beginRun();
      const larger = network.config({ subnet: "10.70.0.0/23" });
      assert.equal((await network.plan(first, larger)).requiresReplace.length, 1);
      assert.equal(typeof (await network.replace(first, larger))?.mtu, "number");

      assert.deepEqual(
        (await group.read(created))?.in,
        group.config({ in: [{ allow: "tcp:22" }, { drop: "tcp:23" }] }).in,
      );
    },
  );

  await t.step("a successor gets the kept disk, the address and the forward", async () => {
    const disks = [{ size: "1MiB" }, { name: "data", size: "1MiB", keep: true }];
    const vm = of("vm", {
      name: "web",
      memory: "64MiB",
      disks,
      nets: [{ managed: "lan" }],
      user_data: "#!/bin/sh\n",
    });
    const forward = of("port-forward", { name: "www", network: "lan", ports: 20443, vm: "web" });
    const first = Object(await vm.apply(null, vm.config({})));
    const leading = await forward.apply(null, forward.config({}));
    await beginRun();
    const second = Object(await vm.replace(first, vm.config({})));
    assert.match(second.addresses[0], /^10\.70\./);
    assert.deepEqual([second.net, second.disk[1]], [first.net, first.disk[1]]);
    assert.notDeepEqual(forward.stateIn(await forward.plan(leading, forward.config({}))), leading);
    await forward.apply(leading, forward.config({}));
    assert.equal(JSON.parse((await virtx("network forward list -o json")).stdout)[0].vm, second.id);
  });

  await t.step("a VM outlives its template, but a new one needs it", async () => {
    await virtx("vm create --name model --memory 64MiB --cpus 2 --disk size=1MiB --disk size=2MiB");
    await virtx("vm template model base");
    await apply(["{ name: copy, template: base }"]);
    await virtx("image delete base --yes");
    assert.deepEqual((await apply(["{ name: copy, template: base }"])).steps, []);
    assert.match((await apply(["{ name: new, template: base }"], "", 64)).stderr, /no template "base"/);
  });
});
