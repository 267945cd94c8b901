using LogCluster.Core;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Protocol;

/// <summary>Converts a <see cref="GroupMemory"/> to its form on the wire, and back.</summary>
public static class GroupMemoryNotes
{
    public static GroupNotes ToNotes(this GroupMemory memory) =>
        new()
        {
            WindowMs = memory.WindowMs,
            RebalancingSinceMs = memory.RebalancingSinceMs ?? -1,
            Awaited = memory.Awaited,
            Joins = [.. memory.Joins.Select(join => new GroupNotes.Join { AtMs = join.AtMs, Client = join.Client })],
            Tracks = [.. memory.Tracks.Select(entry => NoteOf(entry.Key, entry.Value))],
        };

    public static GroupMemory ToMemory(this GroupNotes notes) =>
        new(notes.WindowMs)
        {
            RebalancingSinceMs = notes.RebalancingSinceMs < 0 ? null : notes.RebalancingSinceMs,
            Awaited = notes.Awaited,
            Joins = notes.Joins.ConvertAll(join => new ClientJoin(join.AtMs, join.Client)),
            Tracks = notes.Tracks.ToDictionary(note => new TopicPartition(note.Topic, note.Partition), TrackOf),
        };

    private static GroupNotes.Track NoteOf(TopicPartition id, LagTrack track) =>
        new()
        {
            Topic = id.Topic,
            Partition = id.Partition,
            KeptUp = track.KeptUp,
            IsBlocked = track.IsBlocked,
            EndOffset = track.EndOffset,
            GrownAtMs = track.GrownAtMs,
            LostCount = track.Loss?.Count ?? 0,
            LostAtMs = track.Loss?.AtMs ?? 0,
            Marks =
            [
                .. track.Marks.Select(mark => new GroupNotes.Mark
                {
                    AtMs = mark.AtMs,
                    Position = mark.Position,
                    EndOffset = mark.EndOffset,
                    TopicEndOffset = mark.TopicEndOffset,
                }),
            ],
        };

    private static LagTrack TrackOf(GroupNotes.Track note) =>
        new(note.Marks.ConvertAll(mark => new LagMark(mark.AtMs, mark.Position, mark.EndOffset, mark.TopicEndOffset)), note.KeptUp)
        {
            IsBlocked = note.IsBlocked,
            EndOffset = note.EndOffset,
            GrownAtMs = note.GrownAtMs,
            Loss = note.LostCount == 0 ? null : new(note.LostCount, note.LostAtMs),
        };
}
