import { type ReactNode, useEffect, useState } from "react";
import { Link } from "wouter";
import { brokerPath, groupPath, queuePath, topicPath } from "../address";
import { type Schemas, isReadOnly } from "../api";
import { AddAcl } from "./Access";
import { CancelFanOut, FanOut, FinishFanOut } from "./FanOut";
import { Hold, Reset, Skip } from "./GroupActions";
import { CancelMove, ElectUnclean, Move } from "./PartitionActions";
import { HoldQueue, RedriveQueue, SkipMessage } from "./QueueActions";
import { ChooseDeadLetterTopic, EditPresentSetting, EditSetting, TakeOver } from "./Settings";
import { CreateTopic } from "./Topics";
import { AbortOpen } from "./Transactions";
import { Dialog } from "../parts/dialogs";

type Action = { label: string; form?: ReactNode; href?: string };

const choices = new EventTarget();

function actionOf({ kind, topic = "", partition: given, name = "", value = "" }: Schemas["Remedy"]): Action {
  const partition = given ?? undefined;
  const place = partition === undefined ? topic : `${topic}-${partition}`;
  switch (kind) {
    case "Skip":
      return { label: "Skip this record", form: <Skip name={name} topic={topic} partition={partition!} /> };
    case "Reset":
      return {
        label: `Reset to the ${value === "latest" ? "end" : "start"} of ${place}`,
        form: <Reset name={name} topics={[topic]} partition={partition} position={value} />,
      };
    case "Release":
      return { label: "Resume the group", form: <Hold name={name} isHeld /> };
    case "FanOut":
      return { label: "Fan out the backlog", form: <FanOut name={name} topics={[topic]} /> };
    case "FinishFanOut":
      return { label: "Finish the fan-out", form: <FinishFanOut name={name} topic={topic} /> };
    case "CancelFanOut":
      return { label: "Cancel the fan-out", form: <CancelFanOut name={name} topic={topic} /> };
    case "Abort":
      return { label: "Abort the transaction", form: <AbortOpen id={name} /> };
    case "Configure":
      return {
        label: `Set ${name} of ${topic}`,
        form: value ? <EditSetting topic={topic} name={name} initial={value} /> : <EditPresentSetting topic={topic} name={name} />,
      };
    case "Move":
      return { label: `Move ${place}`, form: <Move topic={topic} partition={partition} initial={value} /> };
    case "CancelMove":
      return { label: `Cancel the reassignments of ${topic}`, form: <CancelMove topic={topic} /> };
    case "ElectUnclean":
      return { label: "Elect leaders anyway", form: <ElectUnclean /> };
    case "CreateTopic":
      return { label: `Create ${topic}`, form: <CreateTopic name={topic} config={value} /> };
    case "ChooseDeadLetterTopic":
      return { label: "Choose another dead-letter topic", form: <ChooseDeadLetterTopic name={name} /> };
    case "TakeOver":
      return { label: `Take over the work of ${topic || name}`, form: <TakeOver name={topic || name} isExchange={topic !== ""} /> };
    case "SkipMessage":
      return { label: "Skip the message", form: <SkipMessage group={name} topic={topic} partition={partition!} /> };
    case "ReleaseQueue":
      return { label: "Resume the queue", form: <HoldQueue group={name} isHeld /> };
    case "RedriveQueue":
      return { label: "Redrive dead letters", form: <RedriveQueue name={name} vhost={value} /> };
    case "ShowQueue":
      return { label: "Show the queue", href: queuePath({ name, vhost: value }) };
    case "Grant":
      return { label: "Grant permission", form: <AddAcl /> };
    case "ShowRecords":
      return { label: "Show the unread records", href: `${topicPath(topic)}?partition=${partition}&from=${value}` };
    case "ShowPartitions":
      return { label: `Show the partitions of ${topic}`, href: `${topicPath(topic)}?tab=partitions` };
    case "Trim":
      return { label: `Open ${topic} to trim it`, href: topicPath(topic) };
    case "ShowGroup":
      return { label: "Show the group", href: groupPath(name) };
    case "ShowBroker":
      return { label: `Show broker ${name}`, href: brokerPath(name) };
    case "ShowExchange":
      return { label: "Show the exchange", href: `/exchanges/${topic}` };
  }
}

/** The buttons of a diagnosis. In a table the row says the rest, so it gives a shorter label. */
export function Remedies({ of, label }: { of: Schemas["Remedy"][]; label?: string }) {
  return (
    <div className="remedies">
      {of.map(actionOf).map((action) =>
        action.href ? (
          <Link key={action.label} href={action.href}>
            {action.label}
          </Link>
        ) : (
          !isReadOnly() && (
            <button key={action.label} onClick={() => choices.dispatchEvent(new MessageEvent("choice", { data: action }))}>
              {label ?? action.label}
            </button>
          )
        ),
      )}
    </div>
  );
}

/** A diagnosis may change or vanish while its action runs, so the dialog lives outside of it. */
export function RemedyDialog() {
  const [action, setAction] = useState<Action>();
  useEffect(() => {
    const open = (event: Event) => setAction((event as MessageEvent).data);
    choices.addEventListener("choice", open);
    return () => choices.removeEventListener("choice", open);
  }, []);
  return (
    action && (
      <Dialog title={action.label} onClose={() => setAction(undefined)}>
        {action.form}
      </Dialog>
    )
  );
}
