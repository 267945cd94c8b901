namespace LogCluster.Rules;

/// <summary>
/// A node uses these phrases to report why messages or dead letters wait. The console matches them to choose its buttons.
/// Keep them stable, because the console may be of another version than the node.
/// </summary>
public static class WaitReasons
{
    // A reason about a topic has one of these beginnings, then the name, and then a clause.
    public const string Target = "target ";
    public const string DeadLetterTopic = "its dead-letter topic ";

    // That clause begins with one of these.
    public const string Missing = "does not exist";
    public const string TooLarge = "needs a larger max.message.bytes";
    public const string Keyless = "is compacted, and takes no record without a key";
    public const string RefusesRecord = "refuses a record";
    public const string TargetDenied = "gets nothing, because its owner";
    public const string NotEnabled = "needs errors.deadletterqueue.group.enable=true";
    public const string WrongPrefix = "does not begin with";
    public const string OwnSource = "is the topic that it reads";

    // A reason without a topic begins with one of these.
    public const string Unroutable = "messages match no binding, and there is neither an alternate topic nor a dead-letter topic";
    public const string Undecided = "prepared messages have had all their check-backs, and there is no dead-letter topic";
    public const string DiskFull = "its disk is full; a lower retention.ms frees the messages that have left";
    public const string CronsDenied = "cron messages are suspended, because their authors may not write to the exchange";
    public const string SourceDenied = "its source is not read, because its owner";
    public const string DeadLettersDenied = "its dead letters have lost a right";

    /// <summary>Splits a reason into its topic and the clause about that. The topic is null if the reason is about none.</summary>
    public static (string? Topic, string Clause) Split(string reason)
    {
        foreach (var beginning in (string[])[Target, DeadLetterTopic])
        {
            if (
                reason.StartsWith(beginning, StringComparison.Ordinal)
                && reason[beginning.Length..].Split(' ', 2) is [var topic, var clause]
            )
                return (topic, clause);
        }

        return (null, reason);
    }
}
