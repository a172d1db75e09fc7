// SPDX-License-Identifier: GPL-2.0-or-later
import { ask, request } from "../../../page/live/api.ts";
import { call } from "../../../page/live/calls.ts";
import { freeName, itemsOf } from "../../../page/objects/values.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { PLAINTEXT_FIELD, SENDER_FIELD, SERVER_FIELD, TRUST_FIELD, USER_FIELD } from "./notifications.tsx";

/** Adds a mail target and tests it. One that fails is taken back, so that the open form can be corrected. */
export async function setUpMail(): Promise<void> {
  const name = freeName("mail", (await ask("GET /notify/targets")).items);
  showForm({
    title: "Get alerts by mail",
    action: "Send a test mail",
    initial: { to: "", server: "", user: "", password: "", from: "", ca: "", plaintext: false as boolean },
    fields: () => [
      { key: "to", label: "Your address", isRequired: true, placeholder: "ops@example.org" },
      SERVER_FIELD,
      USER_FIELD,
      { key: "password", label: "Password", type: "password", isHalf: true },
      { ...SENDER_FIELD, isHalf: false, isAdvanced: true, placeholder: "Your address" },
      { ...TRUST_FIELD, isAdvanced: true },
      PLAINTEXT_FIELD,
    ],
    plan({ server: url, plaintext, ...values }) {
      const [from, user, password, ca] = [values.from, values.user, values.password, values.ca]
        .map((text) => text || undefined);
      const settings = { to: itemsOf(values.to), from, user, plaintext };
      const addition = call("POST /notify/targets", { body: { name, url, password, ca, ...settings } });
      return {
        call: {
          check: addition.check,
          async send(report) {
            const added = await addition.send(report);
            report("Sending…");
            await ask("POST /notify/targets/{name}/test", { name }).catch(async (error) => {
              await request("DELETE /notify/targets/{name}", { name });
              throw error;
            });
            return added;
          },
        },
        words: ["notify", "add", name, url, ...flags({ ...settings, trust: ca && "CA_FILE" })],
        effects: [
          `A test mail goes to ${values.to}.`,
          "If the server accepts it, problems and failed backups go there too, and a summary each Monday.",
        ],
        done: `A test mail is on its way to ${values.to}.`,
      };
    },
  });
}
