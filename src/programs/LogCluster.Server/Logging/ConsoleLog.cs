using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Console;
using Microsoft.Extensions.Options;

namespace LogCluster.Server.Logging;

/// <summary>
/// Writes the node's log to standard output. Create it after <see cref="StandardStreams"/>, which prevents slow or broken output from
/// blocking the node. Disposing flushes the remaining lines to those streams.
/// </summary>
internal sealed class ConsoleLog : IDisposable
{
    private readonly ConsoleLoggerProvider _provider;
    private readonly LineFormatter _lines = new();

    public ConsoleLog()
    {
        _provider = new ConsoleLoggerProvider(
            new FixedOptions(
                new ConsoleLoggerOptions { FormatterName = _lines.Name, QueueFullMode = ConsoleLoggerQueueFullMode.DropWrite }
            ),
            [_lines]
        );
        // The node applies the levels of its own areas.
        Loggers = new LoggerFactory(
            [_provider],
            new LoggerFilterOptions
            {
                MinLevel = LogLevel.Trace,
                Rules = { new LoggerFilterRule(null, "Microsoft", LogLevel.Warning, null) },
            }
        );
    }

    public ILoggerFactory Loggers { get; }

    public RecentLines Recent => _lines.Recent;

    /// <summary>The log output format, from <c>logcluster.log.format</c>.</summary>
    public string Format
    {
        set => _lines.Format = value;
    }

    public void Dispose()
    {
        Loggers.Dispose();
        _provider.Dispose();
    }

    private sealed class FixedOptions(ConsoleLoggerOptions value) : IOptionsMonitor<ConsoleLoggerOptions>
    {
        public ConsoleLoggerOptions CurrentValue => value;

        public ConsoleLoggerOptions Get(string? name) => value;

        public IDisposable? OnChange(Action<ConsoleLoggerOptions, string?> listener) => null;
    }
}
