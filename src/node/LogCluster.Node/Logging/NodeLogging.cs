using LogCluster.Core;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Logging;

/// <summary>
/// The loggers of a node, one for each area. They apply the levels in force, and summarise events that repeat. Thread-safe.
/// </summary>
public sealed class NodeLogging
{
    private readonly ILogger[] _loggers;

    public NodeLogging(ILoggerFactory output, LogLevels levels, TimeProvider time)
    {
        Levels = levels;
        _loggers =
        [
            .. Enum.GetValues<LogArea>().Select(area => new AreaLogger(output.CreateLogger(LogLevels.NameOf(area)), area, levels, time)),
        ];
    }

    public LogLevels Levels { get; }

    public ILogger Of(LogArea area) => _loggers[(int)area];

    private sealed class AreaLogger(ILogger output, LogArea area, LogLevels levels, TimeProvider time) : ILogger
    {
        private readonly RepeatedEvents _repeated = new(output, time);

        /// <summary>
        /// True for the events that are logged however often they repeat. Each of these names another loss or is for the audit, and its
        /// source already limits how often it repeats.
        /// </summary>
        private static bool IsNeverLeftOut(EventId eventId) =>
            eventId.Id
                is EventIds.UnexpectedFailure
                    or EventIds.CommittedRecordsLost
                    or EventIds.AccessDenied
                    or EventIds.ChangeMade
                    or EventIds.ManyDenials
                    or EventIds.ConsoleLogin
                    or EventIds.LoginRefused
                    or EventIds.ManyRefusals;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => output.BeginScope(state);

        public bool IsEnabled(LogLevel logLevel) => levels.IsEnabled(area, logLevel) && output.IsEnabled(logLevel);

        public void Log<TState>(
            LogLevel logLevel,
            EventId eventId,
            TState state,
            Exception? exception,
            Func<TState, Exception?, string> formatter
        )
        {
            try
            {
                // Debug lines are for somebody who wants to see each event.
                if (IsEnabled(logLevel) && (logLevel < LogLevel.Information || IsNeverLeftOut(eventId) || _repeated.MayLog(eventId)))
                    output.Log(logLevel, eventId, state, exception, formatter);
            }
            catch (Exception e) when (e.GetBaseException() is OutOfMemoryException)
            {
                // The line is lost. Its caller may be recovering from the same shortage, and must get to the end of that.
            }
        }
    }
}
