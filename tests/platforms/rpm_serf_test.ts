// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { PACKAGED_SERF, SERF_UNIT_PATH, serfUnit } from "../../lib/setup/serf_unit.ts";
import { must, run } from "../../scripts/command.ts";
import { OWN_DIRECTORIES } from "../../scripts/distribution/contents.ts";
import { buildRpm } from "../../scripts/distribution/rpm.ts";
import { layOutSerf } from "../../scripts/distribution/serf.ts";
import { ensureOnly } from "../../scripts/packages.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { TempDir } from "../support/temp_dir.ts";

Deno.test("Serf in the .rpm", async (t) => {
  const hasGo = (await run(["sh", "-c", "command -v go"])).code === 0;
  await ensureOnly(silentProgress, ["rpm", ...hasGo ? [] : ["golang-go"]]);
  await using work = await TempDir.create();
  const root = work.at("root");
  await must(["mkdir", "-p", ...OWN_DIRECTORIES.map((directory) => root + directory)]);

  await t.step("a package without it is refused by a host that runs it", async () => {
    const rpm = await buildRpm(root, work.path, work.path);
    assert.match(await must(["rpm", "-qp", "--recommends", rpm]), /hashicorp-serf/);
    const script = await must(["rpm", "-qp", "--queryformat=%{PREIN}", rpm]);
    for (const [program, code] of [["/usr/bin/serf", 0], [PACKAGED_SERF, 1]] as const) {
      await Deno.writeTextFile(work.at("unit"), serfUnit(program));
      assert.equal((await run(["sh", "-c", script.replace(SERF_UNIT_PATH, work.at("unit"))])).code, code);
    }
  });

  await t.step("with Go, the package has a working Serf and its licences", async () => {
    assert.ok(await layOutSerf(root));
    const rpm = await buildRpm(root, work.path, work.path);
    await must(["sh", "-ec", 'rpm2archive - <"$0" | tar -xz', rpm], { cwd: work.path });
    assert.match(await must([work.path + PACKAGED_SERF, "version"]), /Agent Protocol: 5/);
    const licences = await Deno.readTextFile(work.at("usr/share/doc/virtxd/copyright.serf"));
    assert.match(licences, /hashicorp\/serf@.*Mozilla Public License.*hashicorp\/memberlist@/s);
    assert.equal(await must(["rpm", "-qp", "--queryformat=%{PREIN}", rpm]), "(none)");
  });
});
