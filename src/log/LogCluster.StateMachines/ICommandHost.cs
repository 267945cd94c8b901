namespace LogCluster.StateMachines;

/// <summary>Host services for commands that work in several steps. Only a running command may call them.</summary>
public interface ICommandHost
{
    /// <summary>
    /// Adds records to the batch of this turn and applies them, so that the rest of the command sees their effect. Its reply waits for
    /// them. They stay even if the command fails later, so each step must leave a valid state.
    /// </summary>
    /// <exception cref="IOException">The log rejects appends; nothing was applied.</exception>
    /// <exception cref="DecisionTooLargeException">The records do not fit into the batch; nothing was applied.</exception>
    void ApplyStep(IReadOnlyList<StateRecord> records);

    /// <summary>
    /// Runs a long computation outside the host loop, and then runs a command with the result, unless leadership has ended.
    /// </summary>
    /// <param name="compute">May read immutable data only.</param>
    /// <param name="onComputed">Gets null if the computation threw an exception, which the host reports.</param>
    void Offload<T>(Func<T> compute, Func<T?, Decision<NoReply>> onComputed)
        where T : class;
}
