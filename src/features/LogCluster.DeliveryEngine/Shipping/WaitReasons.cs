using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.DeliveryEngine.Shipping;

/// <summary>Creates the coded reasons that explain why messages are waiting.</summary>
public static class WaitReasons
{
    public static WaitReason Unroutable { get; } =
        new(WaitCode.Unroutable, "messages match no binding, and there is neither an alternate topic nor a dead-letter topic");
    public static WaitReason Undecided { get; } =
        new(WaitCode.Undecided, "prepared messages have had all their check-backs, and there is no dead-letter topic");
    public static WaitReason DiskFull { get; } =
        new(WaitCode.DiskFull, "its disk is full; a lower retention.ms frees the space of delivered messages");
    public static WaitReason CronsDenied { get; } =
        new(WaitCode.PermissionDenied, "cron messages are suspended, because their authors may not write to the exchange");

    public static WaitReason SourceNameTooLong { get; } =
        new(WaitCode.InvalidDeadLetterTopic, "its topic's name is too long for a dead-letter topic; set errors.deadletterqueue.topic.name");

    public static WaitReason SourceDenied(string denial) =>
        new(WaitCode.PermissionDenied, $"its source is not read, because its owner {denial}");

    public static WaitReason DeadLettersDenied(string? denial) =>
        new(WaitCode.PermissionDenied, $"its dead letters lack a permission: {denial}");

    public static WaitReason DeadLettersUnroutable(string cause) => new(WaitCode.Unroutable, $"its dead letters have no route: {cause}");

    // The remaining reasons concern a topic. Complete them with ForTarget or ForDeadLetterTopic.
    public static WaitReason Missing { get; } = new(WaitCode.TopicMissing, "does not exist");
    public static WaitReason TooLarge { get; } = new(WaitCode.RecordTooLarge, "needs a larger max.message.bytes");
    public static WaitReason Keyless { get; } = new(WaitCode.RecordRejected, "is compacted, and takes no record without a key");
    public static WaitReason NotEnabled { get; } = new(WaitCode.DeadLettersDisabled, "needs errors.deadletterqueue.group.enable=true");
    public static WaitReason OwnSource { get; } = new(WaitCode.InvalidDeadLetterTopic, "is the topic that it reads");

    public static WaitReason IsExchange { get; } = new(WaitCode.InvalidDeadLetterTopic, "is an exchange; delete it");

    public static WaitReason CopyRefused(long offset) =>
        new(WaitCode.RecordTooLarge, $"needs a larger max.message.bytes for the uncompressed record at offset {offset}");

    public static WaitReason WrongPrefix(string prefix) => new(WaitCode.InvalidDeadLetterTopic, $"does not begin with {prefix}");

    public static WaitReason RefusesRecord(string fault) => new(WaitCode.RecordRejected, $"refuses a record: {fault}");

    public static WaitReason TargetDenied(string denial) => new(WaitCode.PermissionDenied, $"gets nothing, because its owner {denial}");
}
