namespace LogCluster.SchemaFormats;

/// <summary>How subjects and topics belong together, by the default strategy of Confluent's serializers.</summary>
public static class SubjectNames
{
    public static string Of(string topic, bool isKey) => isKey ? $"{topic}-key" : $"{topic}-value";

    /// <summary>
    /// The topic whose rights count for a subject. Any other subject counts as a topic of its own name, which need not exist.
    /// </summary>
    public static string TopicOf(string subject) =>
        subject.LastIndexOf('-') is > 0 and var at && subject.AsSpan(at) is "-key" or "-value" ? subject[..at] : subject;

    /// <summary>Whether <c>schema.validation.subjects</c> has a subject, by its name or by a prefix with a star.</summary>
    public static bool IsAmong(string subject, string list) =>
        list.Split(',', StringSplitOptions.TrimEntries)
            .Any(one => one is [.. var prefix, '*'] ? subject.StartsWith(prefix, StringComparison.Ordinal) : one == subject);
}
