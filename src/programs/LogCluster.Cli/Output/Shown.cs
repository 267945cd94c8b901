namespace LogCluster.Cli.Output;

/// <summary>The meaning of a colour in a table.</summary>
internal enum Tone
{
    Plain,

    /// <summary>Green: in order.</summary>
    Good,

    /// <summary>Yellow: worth a look.</summary>
    Warning,

    /// <summary>Red: needs someone.</summary>
    Bad,
}

/// <summary>
/// A value for two readers: a table shows <paramref name="Text"/> in the colour of <paramref name="Tone"/>; JSON and CSV have the value
/// itself.
/// </summary>
internal sealed record Shown(object? Value, string? Text = null, Tone Tone = Tone.Plain)
{
    /// <summary>The value without its text and colour.</summary>
    public static object? ValueOf(object? value) => value is Shown shown ? shown.Value : value;

    public static Shown Seconds(double? seconds, Tone tone = Tone.Plain) =>
        new(seconds is null ? null : Math.Round(seconds.Value, 3), seconds is null ? null : Units.Duration(seconds.Value), tone);

    public static Shown Bytes(long? bytes, Tone tone = Tone.Plain) => new(bytes, bytes is null ? null : Units.Size(bytes.Value), tone);

    /// <summary>The result of a pause or resume. JSON and CSV keep the values that scripts already parse.</summary>
    public static Shown PauseOutcome(bool isPaused, bool hasChanged, string suffix = "") =>
        isPaused ? new("held", "paused")
        : hasChanged ? new("released", "resumed")
        : new($"was not held{suffix}", $"was not paused{suffix}");

    /// <summary>The status of a group or queue. A table shows the JSON value Held as Paused.</summary>
    public static Shown Status(bool isBad, string status) => BadIf(isBad, status) with { Text = status == "Held" ? "Paused" : status };

    /// <summary>Shows a value in red if <paramref name="isBad"/>, and plain otherwise.</summary>
    public static Shown BadIf(bool isBad, object? value) => new(value, Tone: isBad ? Tone.Bad : Tone.Plain);
}
