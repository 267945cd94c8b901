using LogCluster.Core;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Logging;

/// <summary>
/// Provides one logger per log area. The loggers apply the current log levels and summarize repeated events. Thread-safe.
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
        /// Returns whether an event is exempt from suppression. Each such event reports a distinct loss or belongs to the audit log, and
        /// its source already limits its rate.
        /// </summary>
        private static bool IsNeverLeftOut(EventId eventId) =>
            eventId.Id
                is EventIds.UnexpectedFailure
                    or EventIds.CommittedRecordsLost
                    or EventIds.AccessDenied
                    or EventIds.ChangeMade
                    or EventIds.StandbyRoleChanged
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
                // Debug lines are never suppressed, because their reader wants every event.
                if (IsEnabled(logLevel) && (logLevel < LogLevel.Information || IsNeverLeftOut(eventId) || _repeated.MayLog(eventId)))
                    output.Log(logLevel, eventId, state, exception, formatter);
            }
            catch (Exception e) when (e.GetBaseException() is OutOfMemoryException)
            {
                // Drop the line. The caller may be recovering from the same memory shortage, and must finish doing so.
            }
        }
    }
}
