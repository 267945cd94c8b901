namespace LogCluster.Protocol.Rpc;

/// <summary>Why messages or dead letters are not being delivered. Programs use the code and the topic; the text is for people.</summary>
/// <param name="Topic">The target or dead-letter topic that the reason concerns; empty for none.</param>
public sealed record WaitReason(WaitCode Code, string Text, string Topic = "")
{
    public static WaitReason Other(string text) => new(WaitCode.Other, text);

    /// <summary>Reads the wait reasons of an exchange partition.</summary>
    public static IEnumerable<WaitReason> AllOf(ExchangeReport report) =>
        report.WaitCauses.Zip(report.WaitReasons, (cause, text) => new WaitReason(cause.Code, text, cause.Topic));

    /// <summary>Reads why a share partition's dead letters are blocked; null if they are not blocked.</summary>
    public static WaitReason? Of(QueueNotes? notes) =>
        notes is null or { WaitReason: "" } ? null : new(notes.WaitCode, notes.WaitReason, notes.WaitTopic);

    /// <summary>Completes a reason such as "does not exist" with the target topic that it concerns.</summary>
    public WaitReason ForTarget(string topic) => new(Code, $"target {topic} {Text}", topic);

    /// <summary>Completes a reason with the dead-letter topic that it concerns.</summary>
    public WaitReason ForDeadLetterTopic(string topic) => new(Code, $"its dead-letter topic {topic} {Text}", topic);

    public void AddTo(ExchangeReport report)
    {
        report.WaitReasons.Add(Text);
        report.WaitCauses.Add(new() { Code = Code, Topic = Topic });
    }

    public override string ToString() => Text;
}
