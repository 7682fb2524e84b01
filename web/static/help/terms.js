// The terms that the portal explains. A page marks one with a button that has the class `term`, and its id in `data-term`.

import { t } from "../texts.js";

export const TERMS = [
  { id: "bramble", name: t("terms.bramble"), meaning: t("terms.bramble_meaning"), guide: "/ui/help/getting-started/portal" },
  { id: "function", name: t("terms.function"), meaning: t("terms.function_meaning"), guide: "/ui/help/functions/writing" },
  { id: "replica", name: t("terms.replica"), meaning: t("terms.replica_meaning"), guide: "/ui/help/functions/scaling" },
  { id: "leader", name: t("terms.leader"), meaning: t("terms.leader_meaning"), guide: "/ui/help/operating/nodes#controllers" },
  { id: "controller", name: t("terms.controller"), meaning: t("terms.controller_meaning"), guide: "/ui/help/operating/nodes#controllers" },
  { id: "namespace", name: t("terms.namespace"), meaning: t("terms.namespace_meaning"), guide: "/ui/help/reference/openfaas#namespaces" },
  { id: "queued-call", name: t("terms.queued_call"), meaning: t("terms.queued_call_meaning"), guide: "/ui/help/reference/openfaas#queued-calls" },
  { id: "cordon", name: t("terms.cordon"), meaning: t("terms.cordon_meaning"), guide: "/ui/help/operating/nodes#configure-a-node" },
  { id: "drain", name: t("terms.drain"), meaning: t("terms.drain_meaning"), guide: "/ui/help/operating/nodes#configure-a-node" },
  { id: "sleep", name: t("terms.sleep"), meaning: t("terms.sleep_meaning"), guide: "/ui/help/functions/scaling#let-a-function-sleep" },
  { id: "schedule", name: t("terms.schedule"), meaning: t("terms.schedule_meaning"), guide: "/ui/help/functions/triggers#schedules" },
  { id: "topic", name: t("terms.topic"), meaning: t("terms.topic_meaning"), guide: "/ui/help/functions/triggers#mqtt" },
  { id: "secret", name: t("terms.secret"), meaning: t("terms.secret_meaning"), guide: "/ui/help/getting-started/portal#store-a-secret" },
  { id: "image", name: t("terms.image"), meaning: t("terms.image_meaning"), guide: "/ui/help/functions/images" },
  { id: "lesson", name: t("terms.lesson"), meaning: t("terms.lesson_meaning"), guide: "/ui/help/teaching/lessons" },
  { id: "quota", name: t("terms.quota"), meaning: t("terms.quota_meaning"), guide: "/ui/help/reference/openfaas#namespaces" },
  { id: "key-value", name: t("terms.key_value"), meaning: t("terms.key_value_meaning"), guide: "/ui/help/functions/key-value-store" },
  { id: "percentile", name: t("terms.percentile"), meaning: t("terms.percentile_meaning"), guide: "/ui/help/operating/metrics#built-in-graphs" },
  { id: "join-key", name: t("terms.join_key"), meaning: t("terms.join_key_meaning"), guide: "/ui/help/operating/nodes#add-a-pi" },
  { id: "token", name: t("terms.token"), meaning: t("terms.token_meaning"), guide: "/ui/help/operating/users#tokens" },
];
