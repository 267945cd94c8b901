namespace LogCluster.SchemaFormats;

/// <summary>Maps between subjects and topics by TopicNameStrategy, the default of Confluent's serializers.</summary>
public static class SubjectNames
{
    public static string Of(string topic, bool isKey) => isKey ? $"{topic}-key" : $"{topic}-value";

    /// <summary>
    /// Returns the topic whose ACLs apply to a subject. Without a -key or -value suffix, that is a topic of the same name, existing or not.
    /// </summary>
    public static string TopicOf(string subject) =>
        subject.LastIndexOf('-') is > 0 and var at && subject.AsSpan(at) is "-key" or "-value" ? subject[..at] : subject;

    /// <summary>
    /// Returns whether <c>schema.validation.subjects</c> matches a subject, by name or by a prefix with a trailing asterisk.
    /// </summary>
    public static bool IsAmong(string subject, string list) =>
        list.Split(',', StringSplitOptions.TrimEntries)
            .Any(one => one is [.. var prefix, '*'] ? subject.StartsWith(prefix, StringComparison.Ordinal) : one == subject);
}
