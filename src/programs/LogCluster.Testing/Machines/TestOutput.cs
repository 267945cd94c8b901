using Microsoft.Extensions.Logging;

namespace LogCluster.Testing.Machines;

/// <summary>Writes the log of one node to the output of a test, a line for each event. Thread-safe.</summary>
/// <param name="write">The output callback, which all nodes of a cluster share and use as a lock.</param>
internal sealed class TestOutput(Machine machine, Action<string>? write) : ILoggerFactory, ILogger
{
    public ILogger CreateLogger(string categoryName) => this;

    public bool IsEnabled(LogLevel logLevel) => write is not null;

    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter
    ) => Write(logLevel, $"{formatter(state, exception)} {exception}".TrimEnd());

    public void Write(LogLevel level, string message)
    {
        if (write is null)
            return;
        try
        {
            lock (write)
                write($"{machine.Clock.GetUtcNow():HH:mm:ss.fff} node {machine.Id} {level}: {message}");
        }
        catch (Exception)
        {
            // xunit throws when the test has ended, and a shared cluster lives on.
        }
    }

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public void Dispose() { }
}
