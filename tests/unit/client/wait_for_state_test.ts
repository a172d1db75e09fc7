// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Cluster } from "../../../lib/client/cluster.ts";
import { waitForState } from "../../../lib/client/wait_for_state.ts";
import { OFF } from "../../../lib/model/cluster/desired_state.ts";
import { HostState, Runstate } from "../../../lib/model/enums.ts";

/** A cluster that returns these run states of a VM one after the other, each with the last known state. */
function telling(...states: readonly (readonly [runstate: Runstate, lastrunstate: Runstate])[]): Cluster {
  const answers = states.values();
  return Object.assign(Object.create(Cluster.prototype), {
    whereabouts: () => {
      const { value = assert.fail("it was asked once more") } = answers.next();
      const [runstate, lastrunstate] = value;
      return Promise.resolve({ runstate, lastrunstate, host: "", cstate: HostState.active });
    },
  });
}

Deno.test("while the state of a VM is unknown the last known one counts only for who knows that it was reached", async () => {
  const { none, running, poweroff } = Runstate;
  const { signal } = new AbortController();
  const hidden = [[none, running], [none, poweroff]] as const;
  const killed = await waitForState(telling(...hidden), "", OFF, signal, { orWas: true });
  assert.equal(killed, poweroff);
  const seen = await waitForState(telling(...hidden, [poweroff, poweroff]), "", OFF, signal);
  assert.equal(seen, poweroff);
});
