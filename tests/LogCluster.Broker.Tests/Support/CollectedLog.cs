using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker.Tests.Support;

/// <summary>A line that a node logged.</summary>
/// <param name="Event">Its name in <see cref="Core.EventIds"/>.</param>
internal sealed record LogEntry(int Node, LogLevel Level, string Area, int EventId, string Event, string Message)
{
    public override string ToString() => $"node{Node}: {LogLine.Of(Level, Area, new EventId(EventId), Message)}";
}

/// <summary>Collects what one node logs, from the level info on.</summary>
internal sealed class CollectedLog(int node, List<LogEntry> entries) : ILoggerFactory
{
    public ILogger CreateLogger(string categoryName) => new Collector(node, categoryName, entries);

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public void Dispose() { }

    private sealed class Collector(int node, string area, List<LogEntry> entries) : ILogger
    {
        public bool IsEnabled(LogLevel logLevel) => true;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public void Log<TState>(
            LogLevel logLevel,
            EventId eventId,
            TState state,
            Exception? exception,
            Func<TState, Exception?, string> formatter
        ) => entries.Add(new LogEntry(node, logLevel, area, eventId.Id, LogLine.NameOf(eventId), formatter(state, exception)));
    }
}
