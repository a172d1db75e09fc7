// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../client/routes.ts";
import { canonicalPortal } from "../../model/access/secret.ts";
import { passwordDocument } from "../../model/definition/cloud_init.ts";
import { Issues } from "../../model/rules.ts";
import { given } from "../../std/given.ts";
import { readText } from "../changes/text_input.ts";
import { type Fields, type Kind, requireNone } from "./kind.ts";
import { namedObject, type ObjectApi } from "./objects.ts";

const API: ObjectApi = {
  list: async ({ cluster }) =>
    (await cluster.call("GET /secrets")).items.filter(({ chap, cloud_init }) => chap ?? cloud_init)
      .map(({ name, chap, cloud_init }) => ({ name, ...chap, ...cloud_init && { cloud_init: "document" } })),
  async complete(fields, { cluster }, now, name) {
    requireValid(fields);
    const { cloud_init, portal, target, user } = fields;
    const value = await valueOf(fields);
    const isUnchanged = value === undefined ||
      now && (await cluster.call("POST /secrets/{name}/compare", { name, body: { value } })).matches;
    return given({
      // The cluster stores a password as a document.
      cloud_init: cloud_init && "document",
      portal: portal && (canonicalPortal(String(portal)) ?? portal),
      target: target && String(target).toLowerCase(),
      user,
      value,
      isUnchanged,
    });
  },
  shown: ({ value: _, isUnchanged, ...fields }) => isUnchanged ? fields : { ...fields, value: "(hidden)" },
  inFile: (field) => field.replace(/^chap\./, ""),
  write(name, { cloud_init, portal, target, user, value }) {
    if (!value) requireNone([{ field: "value", message: "is needed to create or change a secret" }]);
    const body = { value: String(value) };
    if (cloud_init) return requestFor("PUT /secrets/{name}/cloud-init", { name, body });
    const chap = { portal: String(portal), user: String(user), ...target ? { target: String(target) } : {} };
    return requestFor("PUT /secrets/{name}", { name, body: { ...body, chap } });
  },
  remove: (name) => requestFor("DELETE /secrets/{name}", { name }),
};

export const SECRET: Kind = {
  ...namedObject("secret", API),
  isExportedOnRequest: true,
  checkState(steps, _flawed, { planned }, refuse) {
    for (const step of steps) {
      const name = step.vm?.def?.cloud_init_secret;
      if (name && planned.get(`secret/${name}`)?.action === "delete") {
        refuse(step, "cloud_init_secret", `names the secret "${name}", which would be pruned`);
      }
    }
    return Promise.resolve();
  },
};

function requireValid(fields: Fields): void {
  const issues = new Issues();
  // YAML would turn the password 007 into 7.
  for (const [field, value] of Object.entries(fields)) {
    issues.check(typeof value === "string", field, "must be a text; put it in quotes");
  }
  const { cloud_init, portal, target, user, value, value_file } = fields;
  issues.check(!value || !value_file, "value_file", "cannot be combined with value");
  if (cloud_init) {
    issues.check(
      cloud_init === "document" || cloud_init === "password",
      "cloud_init",
      "must be document or password",
    );
    issues.check(!portal && !target && !user, "cloud_init", "cannot be combined with portal, target or user");
  } else issues.check(Boolean(portal && user), "", "needs portal and user, or cloud_init");
  requireNone(issues.found);
}

/** The value as `secret set` would send it. */
async function valueOf({ cloud_init, value, value_file }: Fields): Promise<string | undefined> {
  if (value === undefined && !value_file) return undefined;
  const written = value_file ? await readText(String(value_file)) : String(value);
  const text = cloud_init === "document" ? written : written.replace(/\r?\n$/, "");
  if (text === "") {
    requireNone([{ field: value_file ? "value_file" : "value", message: "must not be empty" }]);
  }
  return cloud_init === "password" ? passwordDocument(text) : text;
}
