namespace LogCluster.Cli.Output;

/// <summary>The meaning of a colour in a table.</summary>
internal enum Tone
{
    Plain,

    /// <summary>Green: healthy.</summary>
    Good,

    /// <summary>Yellow: may require attention.</summary>
    Warning,

    /// <summary>Red: requires operator action.</summary>
    Bad,
}

/// <summary>
/// An output value with optional display formatting. Tables show <paramref name="Text"/> in the colour of <paramref name="Tone"/>, while
/// JSON and CSV contain the raw value.
/// </summary>
internal sealed record Shown(object? Value, string? Text = null, Tone Tone = Tone.Plain)
{
    /// <summary>Returns the raw value of a cell, without its display text and colour.</summary>
    public static object? ValueOf(object? value) => value is Shown shown ? shown.Value : value;

    public static Shown Seconds(double? seconds, Tone tone = Tone.Plain) =>
        new(seconds is null ? null : Math.Round(seconds.Value, 3), seconds is null ? null : Units.Duration(seconds.Value), tone);

    public static Shown Bytes(long? bytes, Tone tone = Tone.Plain) => new(bytes, bytes is null ? null : Units.Size(bytes.Value), tone);

    /// <summary>Formats the result of a pause or resume. JSON and CSV keep the values that scripts already parse.</summary>
    public static Shown PauseOutcome(bool isPaused, bool hasChanged, string suffix = "") =>
        isPaused ? new("held", "paused")
        : hasChanged ? new("released", "resumed")
        : new($"was not held{suffix}", $"was not paused{suffix}");

    /// <summary>Formats the status of a group or queue. A table shows the JSON value Held as Paused.</summary>
    public static Shown Status(bool isBad, string status) => BadIf(isBad, status) with { Text = status == "Held" ? "Paused" : status };

    /// <summary>Shows a value in red if <paramref name="isBad"/>, and plain otherwise.</summary>
    public static Shown BadIf(bool isBad, object? value) => new(value, Tone: isBad ? Tone.Bad : Tone.Plain);
}
