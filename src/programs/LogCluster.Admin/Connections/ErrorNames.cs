namespace LogCluster.Admin.Connections;

/// <summary>The names of error codes in Kafka's notation, and an explanation for the user.</summary>
public static class ErrorNames
{
    /// <summary>Returns Kafka's name of an error code, such as <c>UNKNOWN_TOPIC_OR_PARTITION</c>.</summary>
    public static string Name(this ErrorCode code) =>
        string.Concat(code.ToString().Select((letter, at) => at > 0 && char.IsUpper(letter) ? $"_{letter}" : $"{letter}"))
            .ToUpperInvariant();

    /// <summary>
    /// Returns whether the error is an authorization failure. The broker's message then adds nothing, and Kafka's may repeat the whole
    /// request.
    /// </summary>
    public static bool IsDenial(this ErrorCode code) =>
        code
            is ErrorCode.TopicAuthorizationFailed
                or ErrorCode.GroupAuthorizationFailed
                or ErrorCode.ClusterAuthorizationFailed
                or ErrorCode.TransactionalIdAuthorizationFailed;

    /// <summary>Formats an error for display: the broker's message or a default explanation, followed by the error name.</summary>
    public static string Describe(this ErrorCode code, string? message = null) =>
        !string.IsNullOrEmpty(message) && !code.IsDenial() ? $"{message.TrimEnd('.')} ({code.Name()})" : $"{Meaning(code)} ({code.Name()})";

    /// <summary>Throws <see cref="AdminException"/> with <paramref name="subject"/> and the explanation, unless the code is none.</summary>
    public static void ThrowIfError(this ErrorCode code, string subject, string? message = null)
    {
        if (code != ErrorCode.None)
            throw code.ToException(subject, message);
    }

    internal static AdminException ToException(this ErrorCode code, string subject, string? message) =>
        new($"{subject}: {code.Describe(message)}.") { Error = code };

    /// <summary>
    /// Awaits a call, and returns null if authorization fails. For example, an on-call user may describe resources but not read records.
    /// </summary>
    internal static async Task<T?> IfAllowedAsync<T>(this Task<T> call)
        where T : class
    {
        try
        {
            return await call;
        }
        catch (AdminException e) when (e.Error.IsDenial())
        {
            return null;
        }
    }

    private static string Meaning(ErrorCode code) =>
        code switch
        {
            ErrorCode.UnknownTopicOrPartition => "the topic or partition does not exist",
            ErrorCode.TopicAuthorizationFailed => "your user lacks the required topic permission",
            ErrorCode.GroupAuthorizationFailed => "your user lacks the required group permission",
            ErrorCode.ClusterAuthorizationFailed => "your user lacks the required cluster permission",
            ErrorCode.TransactionalIdAuthorizationFailed => "your user lacks the required transactional id permission",
            ErrorCode.TopicAlreadyExists => "the topic already exists",
            ErrorCode.InvalidTopicException => "the topic name is invalid",
            ErrorCode.OffsetOutOfRange => "the log does not contain that offset",
            ErrorCode.CorruptMessage => "the records are corrupt",
            ErrorCode.MessageTooLarge => "the records are larger than the topic permits",
            ErrorCode.LeaderNotAvailable => "the partition has no leader",
            ErrorCode.NetworkException => "the broker does not respond",
            ErrorCode.RequestTimedOut => "the request timed out",
            ErrorCode.NotEnoughReplicas or ErrorCode.NotEnoughReplicasAfterAppend => "there are too few in-sync replicas",
            ErrorCode.GroupIdNotFound => "the group does not exist",
            ErrorCode.TransactionalIdNotFound => "the transactional id does not exist",
            ErrorCode.ConcurrentTransactions => "the last transaction has not completed in all partitions",
            ErrorCode.NonEmptyGroup => "the group has members",
            ErrorCode.InvalidConfig => "the configuration is invalid",
            ErrorCode.InvalidPartitions => "the number of partitions is invalid",
            ErrorCode.InvalidReplicationFactor => "the replication factor exceeds the number of available brokers",
            ErrorCode.InvalidRequest => "the broker does not understand the request",
            ErrorCode.CoordinatorNotAvailable => "the coordinator is not available",
            ErrorCode.CoordinatorLoadInProgress => "the coordinator is still loading its groups",
            ErrorCode.UnsupportedVersion => "the broker does not support the request",
            _ => "the broker rejected the request",
        };
}
