using System.Globalization;

namespace LogCluster.RocketMq.Wire;

/// <summary>
/// A Remoting request or response. The field accessors throw <see cref="RemotingException"/> for a missing or invalid field.
/// </summary>
internal sealed class Command(int code)
{
    public const int ResponseFlag = 1;
    public const int OneWayFlag = 2;

    public Command(ResponseCode code)
        : this((int)code) => Flags = ResponseFlag;

    public Command(RequestCode code)
        : this((int)code) { }

    public int Code { get; set; } = code;

    /// <summary>The number that matches a response to its request, which RocketMQ calls opaque.</summary>
    public int Id { get; set; }

    public int Flags { get; set; }

    /// <summary>The ordinal of the sender's RocketMQ version.</summary>
    public int Version { get; set; }

    public string Language { get; set; } = "JAVA";

    public Dialect Dialect => Dialect.Of(Language);

    /// <summary>Whether the header has RocketMQ's binary encoding instead of JSON.</summary>
    public bool IsBinary { get; set; }

    public string? Remark { get; set; }

    /// <summary>The custom header fields. Their names match in any case.</summary>
    public Dictionary<string, string> Fields { get; } = new(StringComparer.OrdinalIgnoreCase);

    public ReadOnlyMemory<byte> Body { get; set; }

    public bool IsResponse => (Flags & ResponseFlag) != 0;

    public bool IsOneWay => (Flags & OneWayFlag) != 0;

    /// <summary>A required text field.</summary>
    public string this[string name]
    {
        get => Optional(name) ?? throw RemotingException.Invalid($"The request lacks the field {name}.");
        set => Fields[name] = value;
    }

    public static Command Success() => new(ResponseCode.Success);

    /// <summary>Returns a text field; null if it is missing or empty.</summary>
    public string? Optional(string name) => Fields.GetValueOrDefault(name) is { Length: > 0 } value ? value : null;

    /// <summary>Returns a numeric field, which is required unless it has a fallback.</summary>
    public long Long(string name, long? fallback = null) =>
        fallback is not null && Optional(name) is null ? fallback.Value
        : long.TryParse(this[name], CultureInfo.InvariantCulture, out var number) ? number
        : throw RemotingException.Invalid($"The field {name} is not an integer.");

    /// <inheritdoc cref="Long"/>
    public int Int(string name, int? fallback = null) =>
        Long(name, fallback) is >= int.MinValue and <= int.MaxValue and var number
            ? (int)number
            : throw RemotingException.Invalid($"The field {name} is out of range.");

    /// <summary>Returns a boolean field, which the C++ client encodes as a digit.</summary>
    public bool Flag(string name, bool fallback = false) =>
        Optional(name) is { } text ? text == "1" || text.Equals("true", StringComparison.OrdinalIgnoreCase) : fallback;
}
