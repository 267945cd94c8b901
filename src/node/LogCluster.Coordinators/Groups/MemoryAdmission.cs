namespace LogCluster.Coordinators.Groups;

/// <summary>
/// Admits one request to the group memory pool. If the request is rejected, it waits for <see cref="GroupEviction"/> and runs once more, so
/// that idle groups never cause an error. A rejected command must therefore change nothing.
/// </summary>
internal sealed class MemoryAdmission(GroupEviction eviction, IGroupContext context)
{
    private bool _isRejected;

    /// <param name="run">Runs the command, which calls <see cref="HasMemory"/>.</param>
    public async Task<T> RunAsync<T>(string groupId, Func<MemoryAdmission, Task<T>> run)
    {
        var reply = await run(this);
        if (!_isRejected)
            return reply;
        await eviction.MakeRoomAsync();
        _isRejected = false;
        reply = await run(this);
        if (_isRejected)
            context.OnMemoryShort(groupId);
        return reply;
    }

    /// <summary>Returns whether the command may add this many bytes to a group. Runs in the shard's loop.</summary>
    public bool HasMemory(GroupStateMachine machine, string groupId, long addedBytes, Requester? requester)
    {
        eviction.Check();
        _isRejected = machine.Table.Charges?.Admit(groupId, addedBytes, requester?.Caller.Principal) == false;
        return !_isRejected;
    }
}
