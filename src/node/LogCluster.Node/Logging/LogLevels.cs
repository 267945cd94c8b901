using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Logging;

/// <summary>The subsystems by which log messages are grouped. Each has a logger with its name in lower case.</summary>
public enum LogArea
{
    Node,
    Controller,
    Storage,
    Replication,
    Groups,
    Network,
    Transactions,
    Audit,
}

/// <summary>
/// The log level of each area. <c>logcluster.log.level</c> and <c>logcluster.log.levels</c> set them at the start, and clients change them
/// through the broker loggers (KIP-412) until the node stops. The logger <see cref="Root"/> stands for all areas without a level of their
/// own. Thread-safe.
/// </summary>
public sealed class LogLevels
{
    public const string Root = "root";

    /// <summary>Maps Kafka log level names to .NET log levels.</summary>
    private static readonly (string Name, LogLevel Level)[] Names =
    [
        ("FATAL", LogLevel.Critical),
        ("ERROR", LogLevel.Error),
        ("WARN", LogLevel.Warning),
        ("INFO", LogLevel.Information),
        ("DEBUG", LogLevel.Debug),
        ("TRACE", LogLevel.Trace),
    ];

    private static readonly LogArea[] Areas = Enum.GetValues<LogArea>();

    /// <summary>The level override of each area; <see cref="LogLevel.None"/> means that the area inherits the root level.</summary>
    private readonly int[] _own = [.. Areas.Select(_ => (int)LogLevel.None)];
    private volatile LogLevel _root = LogLevel.Information;

    /// <summary>The valid level names, as Kafka spells them.</summary>
    public static IEnumerable<string> ValidLevels => Names.Select(level => level.Name);

    /// <summary>The loggers with their levels, the root first.</summary>
    public IEnumerable<(string Logger, string Level)> All =>
        [(Root, NameOf(_root)), .. Areas.Select(area => (NameOf(area), NameOf(LevelOf(area))))];

    /// <summary>Parses the configured log levels. Throws <see cref="BrokerConfigurationException"/> for an unknown area or level.</summary>
    public static LogLevels From(NodeConfig config)
    {
        var levels = new LogLevels();
        var isKnown = levels.TrySet(Root, config.LogLevel!);
        Invariant.Check(isKnown);
        foreach (var entry in config.LogLevels)
        {
            var parts = entry.Split(':', StringSplitOptions.TrimEntries);
            if (parts is not [var area, var level] || !Exists(area) || !levels.TrySet(area, level))
            {
                throw new BrokerConfigurationException(
                    $"logcluster.log.levels has {Excerpt.Of(entry)}, but requires AREA:LEVEL with an area of "
                        + $"{string.Join(", ", Areas.Select(NameOf))} and a level of {string.Join(", ", ValidLevels).ToLowerInvariant()}."
                );
            }
        }

        return levels;
    }

    public static string NameOf(LogArea area) => area.ToString().ToLowerInvariant();

    public static string NameOf(LogLevel level) => Array.Find(Names, known => known.Level == level).Name ?? "OFF";

    public static bool Exists(string logger) => logger == Root || AreaOf(logger) is not null;

    public bool IsEnabled(LogArea area, LogLevel level) => level >= LevelOf(area);

    private LogLevel LevelOf(LogArea area) => (LogLevel)Volatile.Read(ref _own[(int)area]) is var own and not LogLevel.None ? own : _root;

    public static bool IsLevel(string name) => Find(name).Name is not null;

    private static (string Name, LogLevel Level) Find(string name) =>
        Array.Find(Names, known => known.Name.Equals(name, StringComparison.OrdinalIgnoreCase));

    /// <summary>Changes the level of a logger. False for a level that does not exist. The logger must exist.</summary>
    public bool TrySet(string logger, string level)
    {
        var known = Find(level);
        if (known.Name is null)
            return false;
        if (logger == Root)
            _root = known.Level;
        else
            Volatile.Write(ref _own[(int)AreaOf(logger)!.Value], (int)known.Level);
        return true;
    }

    /// <summary>Removes a logger's level override, so that it inherits the root level.</summary>
    public void Reset(string logger) => Volatile.Write(ref _own[(int)AreaOf(logger)!.Value], (int)LogLevel.None);

    private static LogArea? AreaOf(string logger)
    {
        foreach (var area in Areas)
        {
            if (NameOf(area) == logger)
                return area;
        }

        return null;
    }
}
